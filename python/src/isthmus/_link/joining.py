"""The answers to a client's hello: how it joins the leader, and how it returns to the next one.

A durable session outlives its link. When a new leader does not know the link, the client begins another one
with the same id, whose first frames repeat what the store may lack (`history`). They are only sent if the
welcome shows that the session was restored. Values that were on their way are fetched again.
"""

from __future__ import annotations

import logging
import os
import time
from collections import deque
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from .._base import limits
from .._ledger import Ledger
from .._protocol import wire
from .._protocol.session import Session
from .._transport.search import NOT_LEADING, Search, number
from ..errors import SessionRefused, VersionMismatch
from .ending import Ending
from .history import History
from .outage import Outage

_logger: Final = logging.getLogger("isthmus")

#: A scheduler that does not know these fields of a hello must refuse it.
_MANDATORY: Final = ("durability", "detached", "discard")


class Joining(Ending):
    """The part of a link that handles handshakes. Its methods leave their actions in the session."""

    def __init__(
        self, search: Search, hello: Mapping[str, wire.FieldValue], ledger: Ledger, outage: Outage
    ) -> None:
        super().__init__(search, ledger, outage)
        self.welcomed = False
        #: Whether the session follows a lost one. Nobody waits for its welcome, so that is an outage too.
        self.is_renewal = False
        #: What the session survives: "none", "journal" or "redis".
        self.durability = "none"
        #: Only a durable session has one.
        self.history: History | None = None
        self._hello = hello
        is_own = "parent" in hello and search.address == os.environ.get("ISTHMUS_SCHEDULER")
        #: How long the first welcome may take. The scheduler of a task exists, so its silence is an outage.
        self.connect_seconds = limits.RETURN_SECONDS if is_own else limits.CONNECT_SECONDS
        #: The field `begun` of the last welcome, and whether the link that it belongs to has ended.
        self._begun = 0
        self._is_returning = False
        search.haste = 0.0 if "parent" in hello else limits.SEARCH_HASTE_SECONDS
        if hello.get("detached"):
            ledger.detached = str(hello["batch"])
        self.receiver.when_refused = self._task_refused

    def greeting(self) -> bytes:
        """The next hello."""
        session = self.session
        fields = {**self._hello, **session.hello_fields()}
        encoded = wire.encode_fields(fields, _MANDATORY)
        return wire.encode_handshake(
            wire.HELLO, session.identity, session.epoch, session.received, encoded, len(fields)
        )

    def take_handshake(self, handshake: wire.Handshake) -> None:
        """Process a welcome or a refusal."""
        if handshake.session != self.session.identity or self.session.phase == "ended":
            return
        now = time.monotonic_ns()
        if handshake.kind == wire.REFUSAL:
            self._refused(handshake.fields, now)
        elif handshake.kind == wire.WELCOME and self._continues(handshake, now):
            self._welcome(handshake, now)

    def _continues(self, welcome: wire.Handshake, now: int) -> bool:
        """Whether a welcome continues this link. If not, the necessary steps are taken."""
        session, history = self.session, self.history
        if session.phase != "greeting" or welcome.epoch < session.epoch:
            return False
        if history is None:
            return True
        is_same_link = number(welcome.fields, "begun", 0) == self._begun
        if number(welcome.fields, "incarnation", 0) != history.incarnation:
            session.epoch = welcome.epoch
            session.actions.append(("goodbye", None))
            self.lose(
                f"the scheduler at {self.channel.address} has not restored the session of this client: it "
                "was started with another or an empty --state, or this client was away for too long",
                "session",
            )
            session.close_requested()
        elif self._is_returning and (is_same_link or welcome.received):
            # A deposed leader still has a link that this client has given up.
            session.connection_lost(now)
        elif not self._is_returning and not is_same_link:
            self._begin_again(history, now)
        else:
            return True
        return False

    def _welcome(self, welcome: wire.Handshake, now: int) -> None:
        fields, ledger = welcome.fields, self.ledger
        self.search.welcomed(fields)
        ledger.reset(
            number(fields, "tasks", limits.CREDIT_TASKS_DEFAULT),
            number(fields, "bytes", limits.CREDIT_BYTES_DEFAULT),
        )
        ledger.upload_bytes = number(fields, "upload_bytes", limits.PAYLOAD_BYTES_MAX)
        ledger.services = str(fields.get("services", "")).split()
        ledger.hosts = str(fields.get("hosts", "")).split()
        # A scheduler that was restarted does not know its engines until they are back.
        ledger.engines = [
            *{*ledger.engines, *ledger.backends.values(), *str(fields.get("engines", "")).split()}
        ]
        self.outbox.forgets_options = "forgets_options" in fields
        self.outage.expect_return(number(fields, "outage_ms", 0) / 1_000)
        if "durability" in fields and not self.welcomed:
            self.durability = str(fields["durability"])
            self.history = History(ledger, number(fields, "incarnation", 0))
            self.outage.expect_return()
            ledger.leaves_tasks = "batch" in self._hello
        begun = number(fields, "begun", 0)
        # No calls in this line; see `interrupts`.
        self._begun, self._is_returning, ledger.returns = begun, False, ledger.returns + self._is_returning
        self.session.welcome_received(welcome.epoch, welcome.received, welcome.lowest_version, now, begun)

    def _refused(self, fields: Mapping[str, wire.FieldValue], now: int) -> None:
        code, field, message = (str(fields.get(name, "")) for name in ("code", "field", "message"))
        if code in NOT_LEADING:
            self.search.turned_away(self.session, code, now)
            return
        if code == "session" and self.history is not None:
            self._begin_again(self.history, now)
            return
        if code == "limit" and self.is_renewal and not self.welcomed:
            # A scheduler that stops refuses new sessions, and the next one may take this one.
            self.search.refused(self.session, f"refuses this client: {message}", now)
            return
        if field == "role" and "pass" in self._hello:
            from .._transport.task_keys import lacks_access

            message += f"; {lacks_access('scheduler')}"
        if code == "session" and self.welcomed:
            self.session_forgotten()
        elif code != "hello":
            kind = VersionMismatch if code in ("version", "python", "cloudpickle") else SessionRefused
            about = f"{code}: {field}" if field and field != code else code
            self.fail(kind(f"the scheduler refused this client ({about}). {message}", code, field))
        self.session.refusal_received(code == "hello", now)

    def _begin_again(self, history: History, now: int) -> None:
        """The link has ended. Prepare a new one to the same scheduler, without a goodbye."""
        ledger, old = self.ledger, self.session
        self.channel.close()
        history.trim()
        frames = history.repetition(self.kept.values(), self._requests())
        session = Session(old.identity, old.policy, now, old.epoch)
        for frame in frames:
            session.frame_closed(frame.size, now)
        session.opened(now + old.policy.reconnect_delay_min)
        ledger.inner.clear()
        self.receiver.transfers.clear()
        self.search.stay()
        kept = dict(enumerate(frames, 1))
        history.frames, history.cleanups, self.session, self.kept, self.absorbed, self._is_returning = (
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
                yield wire.want(sequence)
            yield wire.expect(sequence)
        yield from ledger.questions.copy().values()
        if ledger.calls is not None:
            yield from ledger.calls.repetition()

    def _task_refused(self, head: wire.OutcomeHead) -> None:
        if self.history is not None:
            self.history.refused.add(head.sequence)
        ledger = self.ledger
        # A task that was accepted stays in the batch, even if no worker can run it later.
        if ledger.detached and not ledger.lacking_task and head.sequence > ledger.accepted:
            # Nobody may ever look at the future, and the batch does not have the task.
            words = f"the batch {ledger.detached!r} lacks a task, and maybe later ones: {head.detail}"
            ledger.lacking_task = words
            self.outage.later(partial(_logger.warning, "%s", words))
