"""A client's session with a scheduler: sending and receiving frames, credit, and recovery.

The caller must hold `Ledger.link_lock`.

An interrupt (Ctrl-C) can happen between any two steps of a thread that drives the link. The client then
reconnects and resumes the session. Frames are stored before they are sent and counted after they were
processed, so each side repeats what the other lacks, and duplicates are ignored.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from .. import _limits as limits
from .. import _wire as wire
from .._ledger import Callbacks, Ledger, fail
from .._outcomes import RawOutcome, initializer_words
from .._session import MILLISECOND, Session, SessionPolicy
from .._transport.channel import Channel
from ..errors import ClusterError, InitializerFailed, SessionRefused, VersionMismatch
from ..future import Future
from . import single
from .fallbacks import Fallbacks
from .losses import losses
from .outage import Outage
from .receiving import Receiver
from .state import LinkState
from .unfetched import UnfetchedValues

_monotonic = time.monotonic
_monotonic_ns = time.monotonic_ns

#: The kinds of frames without records, by the name of the action that sends them.
_PLAIN_FRAMES: Final = {"acknowledge": wire.ACKNOWLEDGE, "resend": wire.RESEND, "goodbye": wire.GOODBYE}


class Link(LinkState):
    """The link of one session to its scheduler."""

    def __init__(
        self,
        channel: Channel,
        session_id: int,
        hello: dict[str, wire.FieldValue],
        ledger: Ledger,
        outage: Outage,
    ) -> None:
        super().__init__(channel, Session(session_id, SessionPolicy(), _monotonic_ns()), ledger)
        self.outage = outage
        #: Values that stay in the cluster until they are requested.
        self.unfetched = UnfetchedValues(ledger, self.outbox)
        fallbacks = Fallbacks(self.outbox, ledger, outage.later, lambda: self.quote_log())
        self.receiver = Receiver(ledger, self.unfetched, fallbacks)
        #: What the scheduler waits for in transfers. The next turn sends it.
        self.answers = self.receiver.transfers.answers
        self.welcomed = False
        #: Returns the end of the scheduler's log, if it belongs to an embedded cluster.
        self.quote_log: Callable[[], str] = str
        self._hello = hello
        self._must_reconnect = False
        self._sent_something = False
        #: Whether the last turn only received a short message.
        self._was_short = False
        self._closing = False

    def open(self) -> None:
        """Connect at the next turn."""
        self.session.opened(_monotonic_ns())

    def is_answered(self) -> bool:
        """Whether the scheduler has accepted or refused the session, or is known never to answer."""
        return self.welcomed or self.ledger.refusal is not None or self.channel.is_key_refused

    def why_unanswered(self) -> ClusterError:
        """The reason why there was no welcome, as far as it is known."""
        channel = self.channel
        if channel.is_key_refused:
            return SessionRefused(f"{channel.trouble}. {limits.KEY_ADVICE}", "key")
        why = f": {channel.trouble}" if channel.trouble else ". Is it running there?"
        return ClusterError(
            f"no scheduler answered at {channel.address} within {limits.CONNECT_SECONDS:.0f} s{why}"
        )

    def turn(self) -> float:
        """Send, receive and maintain the session.

        Returns the longest time to sleep afterwards, in seconds.
        """
        wait: float = self._guarded(self._turn)
        return wait

    def push(self) -> bool:
        """Send queued frames, as far as session and credit allow. Returns true if nothing is left."""
        return self._guarded(self._push) is True

    def drain(self) -> int:
        """Receive pending messages, up to a limit. Returns their number."""
        before = self.messages
        self._guarded(self._drain)
        return self.messages - before

    def release(self) -> None:
        """Release the outcomes whose futures no longer exist."""
        if self.ledger.released:
            self._guarded(self._release)

    def rest(self) -> float:
        """The longest time to sleep on the channel, in seconds, without a turn first; 0 if a turn is due.

        This neither reads the channel nor needs the lock, because a thread that changes the link wakes the
        sleeping thread. Timed work can wait this long; the turn after the sleep does it.
        """
        channel = self.channel
        if (
            channel.signals_once or self._must_reconnect or self.outbox or channel.has_unsent
            or channel.is_lost or channel.has_received() or self.session.phase != "established"
        ):  # fmt: skip
            return 0.0
        self._was_short = False
        return limits.REST_SECONDS

    def ask_to_cancel(self) -> None:
        """Ask the scheduler to cancel all tasks that have not started.

        The outcomes show which ones these were.
        """
        records = [wire.cancel(sequence, running=False) for sequence in list(self.ledger.table)]
        with self.outbox.lock:
            for record in records:
                self.outbox.add(record)

    def give_up(self, future: Future[Any], running: bool) -> Callbacks:
        """Cancel a task in the table, here and at the scheduler. Returns the callbacks to call."""
        # Queue the request first. After an interrupt, the task is then cancelled by the scheduler or not at
        # all.
        with self.outbox.lock:
            self.outbox.add(wire.cancel(future.sequence, running))
        return self.ledger.give_up(future)

    def can_push(self) -> bool:
        """Whether a queued frame may be sent now."""
        if not self.outbox or self.session.phase != "established" or self.session.is_blocked:
            return False
        frame = self.outbox.first()
        return frame is not None and self.outbox.has_room_for(frame)

    def fail(self, error: BaseException, of: Callable[[Future[Any]], BaseException] | None = None) -> None:
        """End the session in this client.

        Later submits raise `error`, and each task ends with `of(future)`.
        """
        ledger = self.ledger
        with self.outbox.lock:
            if ledger.refusal is None:
                ledger.refusal = error
            ledger.has_failed = True
            self.outbox.clear()
        self._end_tasks(lambda future: error if of is None else of(future))
        self._lose_unfetched(error)
        self.receiver.transfers.clear()
        ledger.given_up.clear()
        ledger.failures += 1

    def _end_tasks(self, of: Callable[[Future[Any]], BaseException]) -> None:
        """End every unfinished task with the error `of(future)`."""
        ledger = self.ledger
        while ledger.table:
            future = ledger.table.popitem()[1]
            callbacks = fail(future, of(future))
            if callbacks:
                ledger.call_back(future, callbacks)

    def _lose_unfetched(self, error: BaseException) -> None:
        for future, callbacks in self.unfetched.fail(error):
            if callbacks:
                self.ledger.call_back(future, callbacks)

    def close(self) -> None:
        """Say goodbye. The scheduler then drops everything that belongs to the session."""
        self._closing = True
        error = ClusterError("the client was shut down")
        with self.outbox.lock:
            self.ledger.has_failed = True
        self._lose_unfetched(error)
        self.receiver.transfers.clear()
        # Some tasks may have been submitted at the moment when the last task ended.
        self._end_tasks(lambda _: error)
        self.session.close_requested()
        self._act()
        self.channel.close()

    def _turn(self) -> float:
        # However fast short messages arrive, every second turn does everything.
        frame = None if self._was_short else self.channel.receive_short()
        self._was_short = frame is not None
        if frame is not None:
            if single.take(self, frame):
                self.messages += 1
            else:
                self._message(frame, ())
            # This was probably the outcome that a thread is waiting for, so return without further work.
            return 0.0
        now = _monotonic_ns()
        session, ledger = self.session, self.ledger
        self._drain()
        if ledger.released and ledger.release_is_due():
            self._release()
        if self.outbox:
            self._push()
        if self.answers:
            self._answer()
        if session.phase != "established" and self.welcomed and self._has_given_up(now):
            return 1.0
        if now >= session.wake_up:
            session.decide(now)
            self._act()
        channel = self.channel
        if channel.is_lost:
            session.connection_lost(_monotonic_ns())
            self._act()
            channel.close()
        if self._sent_something and channel.has_received():
            return 0.0
        return self._sleep_limit()

    def _sleep_limit(self) -> float:
        longest = limits.RELEASE_SECONDS_MAX if self.ledger.released else 1.0
        return max(0.0, min((self.session.wake_up - _monotonic_ns()) / 1e9, longest))

    def _has_given_up(self, now: int) -> bool:
        """Check the outage while there is no connection or no answer.

        Ends the session if it has lasted too long.
        """
        channel, outage = self.channel, self.outage
        if not outage.look(now / 1e9, channel.address, channel.trouble, len(self.ledger.table)):
            return False
        why = f" ({channel.trouble})" if channel.trouble else ""
        self._lose(
            f"no connection to the scheduler at {channel.address} for {outage.timeout:g} s "
            f"(reconnect_timeout){why}",
            "unreachable",
        )
        self.session.close_requested()
        self._act()
        return True

    def _guarded(self, step: Callable[[], Any]) -> Any:
        """Run a step of the link. If it is interrupted, the next step reconnects first."""
        if self._must_reconnect:
            self._recover()
        try:
            return step()
        except wire.WireError as error:
            self.fail(ClusterError(f"the scheduler at {self.channel.address} sent malformed data: {error}"))
            self.session.close_requested()
            self._act()
            return 1.0
        except ClusterError as error:
            self.channel.close()
            self.fail(error)
            self.session.close_requested()
            self._act()
            return 1.0
        except BaseException:
            self._must_reconnect = True
            raise

    def _recover(self) -> None:
        """Recover after an interrupt, using only the state that is certainly correct."""
        session = self.session
        self.channel.close()
        session.actions.clear()
        session.received = self.absorbed
        session.last_number = max([session.last_number, *self.kept])
        session.connection_lost(_monotonic_ns())
        self._act()
        self._must_reconnect = False

    def _push(self) -> bool:
        """Send frames, as far as session and credit allow."""
        if single.send(self):
            return not self.channel.has_unsent
        session, outbox = self.session, self.outbox
        # Released outcomes are sent together with the tasks.
        if self.ledger.released and self.ledger.release_is_due(limits.RELEASE_SECONDS):
            self._release()
        while session.phase == "established" and not session.is_blocked:
            frame = outbox.first()
            if frame is None or not outbox.has_room_for(frame):
                break
            self.kept[session.last_number + 1] = frame
            outbox.sent()
            session.frame_closed(frame.size, _monotonic_ns())
            self._act()
        self.pushed_at = _monotonic()
        return False

    def _answer(self) -> None:
        """Send the answers of transfers. They need no credit, and the scheduler's window limits them."""
        session, answers = self.session, self.answers
        while answers and session.phase == "established":
            frame = answers[0]
            # No calls in these lines; see `_interrupts`.
            self.kept[session.last_number + 1] = frame
            del answers[0]
            session.frame_closed(frame.size, _monotonic_ns())
            self._act()

    def _drain(self) -> None:
        """Receive pending messages, up to a limit."""
        channel = self.channel
        if channel.has_unsent:
            channel.flush()
        for _ in range(limits.FRAMES_PER_TURN_MAX):
            if not channel.is_readable():
                self._sent_something = False
                return
            self._message(*channel.receive())
        self._sent_something = True

    def _message(self, frame: bytes, attachments: Sequence[wire.Bytes]) -> None:
        self.messages += 1
        if frame[:1] == b"\0":
            self._handshake(wire.decode_handshake(frame))
            return
        session, now = self.session, _monotonic_ns()
        header = wire.decode_frame_header(frame)
        if header.session != session.identity:
            return
        if header.kind == wire.DATA:
            session.data_received(header.number, header.acknowledged, header.epoch, now)
        elif header.kind in (wire.ACKNOWLEDGE, wire.PIECE):
            session.acknowledge_received(header.number, header.acknowledged, header.epoch, now)
        elif header.kind == wire.RESEND:
            session.resend_received(header.number, header.acknowledged, header.epoch, now)
        else:
            session.goodbye_received(header.epoch)
        for name, _ in session.actions:
            if name == "deliver":
                refused = self.receiver.absorb(frame, header.records, attachments)
                for raw in refused:
                    self._initializer_failed(raw)
                self.absorbed = header.number
        self._act()

    def _initializer_failed(self, raw: RawOutcome) -> None:
        """The client's initializer failed in an executor, so its tasks cannot run there."""
        head, _ = wire.decode_outcome_head(raw.body, 0)
        self.fail(InitializerFailed(initializer_words(head.detail)))

    def _handshake(self, handshake: wire.Handshake) -> None:
        if handshake.session != self.session.identity:
            return
        fields, now = handshake.fields, _monotonic_ns()
        if handshake.kind == wire.WELCOME:
            policy = self.session.policy
            policy.heartbeat = _number(fields, "heartbeat_ms", 1_000) * MILLISECOND
            self.ledger.reset(
                _number(fields, "tasks", limits.CREDIT_TASKS_DEFAULT),
                _number(fields, "bytes", limits.CREDIT_BYTES_DEFAULT),
            )
            self.ledger.upload_bytes = _number(fields, "upload_bytes", limits.PAYLOAD_BYTES_MAX)
            self.session.welcome_received(
                handshake.epoch,
                handshake.received,
                handshake.lowest_version,
                now,
                _number(fields, "begun", 0),
            )
        elif handshake.kind == wire.REFUSAL:
            code = str(fields.get("code", ""))
            if code != "hello":
                self._refused(code, str(fields.get("field", "")), str(fields.get("message", "")))
            self.session.refusal_received(code == "hello", now)
        self._act()

    def _refused(self, code: str, field: str, message: str) -> None:
        if code == "session" and self.welcomed:
            self._session_forgotten()
            return
        kind = VersionMismatch if code in ("version", "python", "cloudpickle") else SessionRefused
        about = f"{code}: {field}" if field and field != code else code
        self.fail(kind(f"the scheduler refused this client ({about}). {message}", code, field))

    def _session_forgotten(self) -> None:
        """The scheduler no longer knows the session, so its tasks are lost."""
        self._lose(
            f"the scheduler at {self.channel.address} no longer knows the session of this client: it was "
            "restarted, or it did not hear from this client for longer than the lease",
            "session",
        )

    def _lose(self, what: str, code: str) -> None:
        """End every task with an error that says what is known about it."""
        self.fail(*losses(what, code, len(self.ledger.table), self.outbox.tasks_sent, self.ledger.accepted))

    def _ended(self, why: str) -> None:
        if why == "forgotten":
            self._session_forgotten()
        elif why == "closed":
            self._lose(f"the scheduler at {self.channel.address} was stopped{self.quote_log()}", "closed")
        else:
            self.fail(ClusterError(f"the session with {self.channel.address} has ended: {why}"))

    def _act(self) -> None:
        """Carry out the actions of the session state machine, in order."""
        session, channel = self.session, self.channel
        actions, session.actions = session.actions, []
        if actions:
            # Sending can clear the descriptor's readiness signal even if there is something to receive.
            self._sent_something = True
        for name, value in actions:
            if name == "transmit":
                frame = self.kept[value]
                head = self._header(wire.DATA, value, frame.records)
                channel.send(head + frame.body, frame.attachments)
            elif name == "drop":
                while self.kept and (oldest := next(iter(self.kept))) <= value:
                    del self.kept[oldest]
            elif name in _PLAIN_FRAMES:
                channel.send(self._header(_PLAIN_FRAMES[name], value or 0))
            elif name == "hello":
                channel.send(self._greeting())
            elif name == "connect":
                channel.open()
            elif name == "disconnect":
                channel.close()
            elif name == "established":
                self.welcomed = True
                self.outage.over(channel.address)
            elif name == "ended" and not self._closing:
                self._ended(value)

    def _greeting(self) -> bytes:
        session = self.session
        fields = {**self._hello, **session.hello_fields()}
        encoded = wire.encode_fields(fields)
        return wire.encode_handshake(
            wire.HELLO, session.identity, session.epoch, session.received, encoded, len(fields)
        )

    def _header(self, kind: int, number: int = 0, records: int = 0) -> bytes:
        session = self.session
        return wire.encode_frame_header(
            kind, self.session.identity, session.epoch, session.received, number, records
        )

    def _release(self) -> None:
        """Release the outcomes whose futures no longer exist."""
        sequences = self.ledger.take_released()
        if sequences:
            self.unfetched.released(sequences)
            with self.outbox.lock:
                self.outbox.add(wire.release(sequences))


def _number(fields: dict[str, wire.FieldValue], name: str, default: int) -> int:
    value = fields.get(name, default)
    return value if isinstance(value, int) else default
