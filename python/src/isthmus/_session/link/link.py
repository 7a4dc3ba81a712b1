"""A client's session with a scheduler: sending and receiving frames, credit, and recovery.

The caller must hold `Ledger.link_lock`.

An interrupt (Ctrl-C) can happen between any two steps of a thread that drives the link. The client then
reconnects and resumes the session. Frames are stored before they are sent and counted after they were
processed, so each side repeats what the other lacks, and duplicates are ignored.
"""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from ..._base import limits
from ..._protocol import client_records, wire
from ..._protocol.session import Session
from ..._transport.search import Search
from ..._values.outcomes import RawOutcome, head_of, initializer_words, is_of_packages
from ...errors import ClusterError, InitializerFailed
from ...future import Future
from ..ledger import Ledger
from ..task_table import Callbacks
from . import single
from .ending import Ending
from .fallbacks import Fallbacks
from .history import History
from .joining import Joining
from .outage import Outage
from .outbox import Frame, Outbox
from .receiving import Receiver
from .suspension import Suspension
from .transfers import Transfers
from .unfetched import UnfetchedValues

_monotonic = time.monotonic
_monotonic_ns = time.monotonic_ns

#: The kinds of frames without records, by the name of the action that sends them.
_PLAIN_FRAMES: Final = {"acknowledge": wire.ACKNOWLEDGE, "resend": wire.RESEND, "goodbye": wire.GOODBYE}


class Link:
    """The numbered frames of one session, over the channel that is in use."""

    def __init__(
        self, search: Search, hello: dict[str, wire.FieldValue], ledger: Ledger, outage: Outage
    ) -> None:
        self.search, self.ledger, self._outage = search, ledger, outage
        self.channel = search.channel
        self.session = Session(ledger.session, search.policy, _monotonic_ns())
        self.outbox = outbox = Outbox(ledger)
        #: Frames that the scheduler has not acknowledged, by number.
        self.kept: dict[int, Frame] = {}
        #: The number of the last frame whose records were processed.
        self.absorbed = 0
        #: The number of messages received.
        self.messages = 0
        #: The time of the last send.
        self.pushed_at = 0.0
        #: Returns the end of the scheduler's log, if it belongs to an embedded cluster.
        self.quote_log: Callable[[], str] = str
        #: Whether the user has given one. As in a process pool, its failure ends the client.
        self.has_initializer = False
        #: Values that stay in the cluster until they are requested.
        self.unfetched = UnfetchedValues(ledger, outbox)
        fallbacks = Fallbacks(ledger, outage.later, lambda: self.quote_log())
        self.suspension = Suspension(ledger, outbox)
        self.receiver = Receiver(
            ledger, self.unfetched, fallbacks, Transfers(ledger, search), self.suspension
        )
        self.ending = Ending(search, ledger, outbox, self.unfetched, self.receiver.transfers)
        self.joining = Joining(hello, search, ledger, outbox, outage, self.ending)
        self.receiver.when_refused = self.joining.task_refused
        #: What the scheduler waits for in transfers. The next turn sends it.
        self.answers = self.receiver.transfers.answers
        self._must_reconnect = False
        self._sent_something = False
        #: Whether the last turn only received a short message.
        self._was_short = False
        self._closing = False

    def open(self) -> None:
        """Connect at the next turn."""
        self.session.opened(_monotonic_ns())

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
        # A release would take the deferred records along, and wake the scheduler for each direct call.
        if self.ledger.released and (self._direct_due() == math.inf or self.ledger.release_is_due()):
            self._guarded(self._release)

    def rest(self) -> float:
        """The longest time to sleep on the channel, in seconds, without a turn first; 0 if a turn is due.

        This neither reads the channel nor needs the lock, because a thread that changes the link wakes the
        sleeping thread. The turn after the sleep does the timed work.
        """
        channel = self.channel
        if (
            channel.signals_once or self._must_reconnect or self.outbox or channel.has_unsent
            or channel.is_lost or channel.has_received() or self.session.phase != "established"
        ):  # fmt: skip
            return 0.0
        self._was_short = False
        return min(limits.REST_SECONDS, self._sleep_limit())

    def ask_to_cancel(self) -> None:
        """Ask the scheduler to cancel all tasks that have not started.

        The outcomes show which ones these were.
        """
        records = [
            client_records.cancel(sequence, wire.UNLESS_RUNNING) for sequence in list(self.ledger.table)
        ]
        with self.outbox.lock:
            for record in records:
                self.outbox.add(record)

    def give_up(self, future: Future[Any], running: bool) -> Callbacks:
        """Cancel a task in the table, here and at the scheduler. Returns the callbacks to call."""
        # Queue the request first. After an interrupt, the task is then cancelled by the scheduler or not at
        # all.
        with self.outbox.lock:
            self.outbox.add(
                client_records.cancel(
                    future.sequence, wire.EVEN_IF_RUNNING if running else wire.UNLESS_RUNNING
                )
            )
        return self.ledger.give_up(future)

    def can_push(self) -> bool:
        """Whether a queued frame may be sent now."""
        if not self.outbox or self.session.phase != "established" or self.session.is_blocked:
            return False
        frame = self.outbox.first()
        return frame is not None and self.outbox.has_room_for(frame)

    def close(self) -> None:
        """Say goodbye. The scheduler then drops everything of the session, unless it belongs to a batch."""
        self._closing = True
        ledger = self.ledger
        if (ledger.leaves_tasks or ledger.detached or ledger.direct) and not ledger.has_failed:
            self.push()
        self.ending.close()
        self.joining.history = None
        self.session.close_requested()
        self._act()
        self.channel.close()
        self.receiver.transfers.stop_threads()

    def _turn(self) -> float:  # noqa: PLR0912 - each step is skipped without a call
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
        self._drain()
        session, ledger, joining = self.session, self.ledger, self.joining
        if joining.history is not None:
            joining.history.trim()
        if ledger.released and ledger.release_is_due():
            self._release()
        self.suspension.tend()
        if ledger.direct is not None:
            ledger.direct.tend()
        if self.outbox:
            self._push()
        if self.answers or self.receiver.transfers.runs:
            self._answer()
        if session.phase != "established" and self._has_given_up(now):
            return 1.0
        if now >= session.last_heard + session.policy.heartbeat:
            self.channel.report_progress(session, now)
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

    def _direct_due(self) -> float:
        direct = self.ledger.direct
        return math.inf if direct is None else direct.due

    def _sleep_limit(self) -> float:
        longest = limits.RELEASE_SECONDS_MAX if self.ledger.released else 1.0
        if self.suspension.request:
            longest = min(longest, self.suspension.seconds_left())
        if self.ledger.direct is not None:
            longest = min(longest, self._direct_due() - _monotonic())
        if self.search.is_eager or self.session.phase == "greeting":
            longest = min(longest, self.search.sleep_limit(self.session))
        return max(0.0, min((self.session.wake_up - _monotonic_ns()) / 1e9, longest))

    def _has_given_up(self, now: int) -> bool:
        """Check the outage while there is no connection or no answer.

        Ends the session if it has lasted too long.
        """
        search, outage = self.search, self._outage
        if not (self.joining.welcomed or self.joining.is_renewal):
            return False
        if not outage.look(now / 1e9, search.address, search.trouble, len(self.ledger.table)):
            return False
        why = f" ({search.trouble})" if search.trouble else ""
        self.ending.lose(
            f"no connection to the scheduler at {search.address} for {outage.timeout:g} s "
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
            words = f"the scheduler at {self.channel.address} sent malformed data: {error}"
            self.ending.fail(ClusterError(words))
        except ClusterError as error:
            self.channel.close()
            self.ending.fail(error)
        except BaseException:
            self._must_reconnect = True
            raise
        self.session.close_requested()
        self._act()
        return 1.0

    def _recover(self) -> None:
        """Recover after an interrupt, using only the state that is certainly correct."""
        session = self.session
        self.channel.close()
        self.search.stay()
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
        if self.ledger.unanswered and self.ledger.direct is not None:
            self.ledger.direct.watch_needed()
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
        self.receiver.transfers.answer_tickets()
        while answers and session.phase == "established":
            frame = answers[0]
            # No calls in these lines; see `interrupts`.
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
            now = _monotonic_ns()
            if history := self.joining.take(wire.decode_handshake(frame), self.session, now):
                self._begin_again(history, now)
            self._act()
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

    def _begin_again(self, history: History, now: int) -> None:
        """The link has ended. Prepare a new one to the same scheduler, without a goodbye."""
        old, joining = self.session, self.joining
        self.channel.close()
        history.trim()
        frames = history.repetition(self.kept.values(), self._requests())
        session = Session(old.identity, old.policy, now, old.epoch)
        for frame in frames:
            session.frame_closed(frame.size, now)
        session.opened(now + old.policy.reconnect_delay_min)
        self.ledger.inner.clear()
        self.receiver.transfers.clear()
        self.search.stay()
        kept = dict(enumerate(frames, 1))
        history.frames, history.cleanups, self.session, self.kept, self.absorbed, joining.is_returning = (
            deque(), deque(), session, kept, 0, True,
        )  # fmt: skip

    def _requests(self) -> Iterator[bytes]:
        """The records that ask again for everything that the client waits for."""
        ledger, sent = self.ledger, self.outbox.tasks_sent
        # A restored scheduler sends no outcome unasked, and no value before it has sent the outcome.
        awaited = {*ledger.table.copy(), *ledger.given_up, *self.unfetched.sequences()}
        asked = self.unfetched.asked()
        for sequence in sorted(awaited):
            if sequence > sent:
                break
            if sequence in asked:
                yield client_records.want(sequence)
            yield client_records.expect(sequence)
        yield from ledger.questions.copy().values()
        if ledger.calls is not None:
            yield from ledger.calls.repetition()

    def _initializer_failed(self, raw: RawOutcome) -> None:
        """The client's initializer failed in an executor, so its tasks cannot run there."""
        head = head_of(raw)
        # Packages and shipped files are a matter of single workers, and these may be repaired.
        if self.has_initializer and not is_of_packages(head):
            self.ending.fail(InitializerFailed(initializer_words(head)))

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
                    if self.joining.history is not None:
                        self.joining.history.add(self.kept[oldest], self.outbox.tasks_sent)
                    del self.kept[oldest]
            elif name in _PLAIN_FRAMES:
                channel.send(self._header(_PLAIN_FRAMES[name], value or 0))
            elif name == "hello":
                channel.send(self.joining.greeting(session))
            elif name == "connect":
                channel = self.channel = self.search.connect()
            elif name == "disconnect":
                channel.close()
                self.search.disconnected()
            elif name == "established":
                self.joining.welcomed = True
                self._outage.over(channel.address)
            elif name == "ended" and not self._closing:
                self._ended(value)

    def _ended(self, why: str) -> None:
        """The state machine of the session has ended it for this reason."""
        ending, address = self.ending, self.channel.address
        if why == "forgotten":
            ending.session_forgotten()
        elif why == "closed":
            ending.lose(f"the scheduler at {address} was stopped{self.quote_log()}", "closed")
        else:
            ending.fail(ClusterError(f"the session with {address} has ended: {why}"))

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
            if self.ledger.attached:
                self.ledger.attached.difference_update(sequences)
            with self.outbox.lock:
                self.outbox.add(client_records.release(sequences))
