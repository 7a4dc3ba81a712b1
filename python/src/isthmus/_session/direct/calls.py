"""Submits the calls of actors, and decides for each whether it goes straight to the executor."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from ..._base.limits import FRAME_BYTES
from ..._protocol import client_records, wire
from ..._protocol.client_records import SUBMIT_BYTES
from ...future import Future, sized
from ..link.option_sets import OptionSet
from ..task_table import set_label
from ..threads.engine import Engine
from . import limits, records
from .answers import EPOLL, Answers
from .line import Callee, Line, Shape

_monotonic = time.monotonic
#: Contains "ps1" in interactive sessions; see `interrupts.is_interactive`.
_system: Final = vars(sys)


class ActorCalls:
    """Each call of an actor in a session passes `submit` or `note`. `check` is that of the `Submitter`."""

    __slots__ = ("_callees", "_check", "_engine", "_ledger", "_outbox", "answers")

    def __init__(self, engine: Engine, check: Callable[[int, bool], None]) -> None:
        self._engine, self._ledger, self._outbox, self._check = engine, engine.ledger, engine.outbox, check
        self.answers = Answers(engine)
        self._callees = self.answers.callees

    def note(self, actor: str) -> None:
        """The next task is a call that cannot be direct. The caller holds the outbox's lock."""
        callee = self._callees.get(actor)
        if callee is not None:
            _hurry(callee)
            callee.last = -1

    def submit(  # noqa: PLR0912, PLR0915 - what runs for each call, in one piece
        self, number: int, options: OptionSet, kind: int, codec: int, data: bytes,
        links: Sequence[int] | None, queued: Future[Any] | None = None,
    ) -> Future[Any]:  # fmt: skip
        """Submit a call with inline arguments. Only a pickle may have `links` to other tasks.

        `queued` is the future of a call that has waited in a pool, perhaps since before the shutdown. Its
        caller has it already, so an interrupt does not cancel it. The pool sends the outbox.
        """
        engine, ledger, outbox = self._engine, self._ledger, self._outbox
        count, credit, table = len(data), ledger.credit, ledger.table
        size = count + SUBMIT_BYTES + 8 * len(links) if links else count + SUBMIT_BYTES
        payload = wire.inline_payload(codec, data)
        future: Future[Any] | None = None
        line: Line | None = None
        sends = False
        try:
            if (
                ledger.sequence >= credit.granted_tasks
                or credit.bytes_submitted + size > credit.granted_bytes
            ) and not credit.allows(size, ledger.sequence):
                engine.wait_for_credit(size)
            if "ps1" in _system:
                ledger.cells.note(ledger.sequence)
            if outbox.records and not outbox.tasks:
                # The actor may look for the effect of an earlier call of a service.
                engine.push()
            with outbox.lock:
                if ledger.refusal is not None or number not in outbox.defined:
                    self._check(number, queued is not None)
                future = Future(engine, size) if queued is None else sized(queued, size)
                set_label(future, number, options.given)
                parent = None if engine.blocked is None else engine.blocked.subtasks.parent()
                while not future.sequence:
                    sequence = ledger.sequence + 1
                    try:
                        chosen, callee = outbox.option_numbers[options.encoded], self._callees[options.callee]
                    except KeyError:
                        chosen, callee = outbox.define_options(options), self._callee(options.callee)
                    flags, line, shape = 0, None, callee.shape
                    if callee.last in table:
                        callee.queued = sequence
                    elif callee.last != callee.queued and not links and outbox.allows_direct and EPOLL:
                        shape = number, chosen, outbox.shares_authkey
                        if number and not options.is_stream:
                            line = self._line(callee, shape)
                            flags = records.ASKS if line is None else records.IS_DIRECT
                    if line is not None:
                        now, rest = _monotonic(), line.rests.get(shape)
                        if outbox.records or outbox.deferred_size >= FRAME_BYTES:
                            outbox.close_frame()
                            sends = True
                    elif callee.last in ledger.unanswered:
                        _hurry(callee)
                    record = client_records.submit(
                        sequence, number, chosen, kind, payload, links or (), parent, 0, flags
                    )
                    length = len(record)
                    # A signal handler may have submitted a task in the meantime. No calls or jumps until the
                    # task is in all tables; see `interrupts`.
                    if line is None and ledger.sequence < sequence:
                        future.sequence = ledger.sequence = callee.last = sequence
                        table[sequence], callee.shape, is_first = future, shape, not outbox.tasks
                        credit.bytes_submitted += size
                        outbox.records += (record,)
                        outbox.size += length
                        outbox.tasks += 1
                        outbox.task_bytes += size
                        sends = sends or (is_first and queued is None) or outbox.size >= FRAME_BYTES
                    elif line is not None and not outbox.records and ledger.sequence < sequence:
                        future.sequence = ledger.sequence = callee.last = self.answers.last_call = sequence
                        table[sequence], callee.shape = future, shape
                        credit.bytes_submitted += size
                        line.call, line.sent_at, ledger.unanswered[sequence] = future, now, line
                        outbox.deferred += (record,)
                        outbox.deferred_size += length
                        outbox.deferred_tasks += 1
                        outbox.deferred_task_bytes += size
                if line is not None:
                    head = records.pack_assign(
                        wire.ASSIGN, records.ASSIGN_BYTES + count, ledger.session, sequence, rest, codec,
                        wire.FORM_INLINE, count,
                    )  # fmt: skip
                    if not line.send(head + data):
                        line.break_off(sequence, may_have_begun=False)
                        line.watch()
                    if self.answers.due == math.inf:
                        self.answers.report_at(now + limits.REPORT_SECONDS)
            if sends and line is None:
                engine.send_gathered(is_first)
            elif sends:
                engine.push()
        except BaseException as error:
            if line is not None and line.call is future:
                # It may not have been sent, so the next report must not wait for an answer.
                line.sent_at = -math.inf
                self.answers.report_at(0.0)
            if queued is None:
                engine.cancelling.submit_interrupted(future, error)
            raise
        return future

    def submit_series(
        self, number: int, options: OptionSet, calls: Sequence[tuple[Future[Any], bytes]]
    ) -> None:
        """Like `submit` with `queued`, for small pickles that wait behind other calls, outside of tasks.

        The caller has checked the credit.
        """
        ledger, outbox, given = self._ledger, self._outbox, options.given
        credit, table = ledger.credit, ledger.table
        with outbox.lock:
            self._check(number, True)
            callee, chosen = self._callee(options.callee), outbox.define_options(options)
            _hurry(callee)
            for future, data in calls:
                size = len(data) + SUBMIT_BYTES
                payload = wire.inline_payload(wire.PICKLE, data)
                set_label(sized(future, size), number, given)
                while not future.sequence:
                    sequence = ledger.sequence + 1
                    record = client_records.submit(sequence, number, chosen, wire.KIND_PYTHON, payload)
                    # As in `submit`.
                    if ledger.sequence < sequence:
                        future.sequence = ledger.sequence = callee.last = callee.queued = sequence
                        table[sequence] = future
                        credit.bytes_submitted += size
                        outbox.records += (record,)
                        outbox.size += size
                        outbox.tasks += 1
                        outbox.task_bytes += size
                if outbox.size >= FRAME_BYTES:
                    outbox.close_frame()

    def _callee(self, actor: str) -> Callee:
        callees = self._callees
        if len(callees) >= limits.CALLEES_KEPT_MAX:
            for other, callee in callees.copy().items():
                if callee.line is None:
                    callees.pop(other, None)
        return callees.setdefault(actor, Callee())

    def _line(self, callee: Callee, shape: Shape) -> Line | None:
        """The line for a call that follows one that has ended; None if it has to go through the scheduler."""
        if callee.offer is not None:
            self._take_offer(callee)
        line, engine = callee.line, self._engine
        session = engine.link.session
        if (
            line is None or callee.started != callee.last or line.call is not None or shape not in line.rests
            # The records would pile up.
            or session.phase != "established" or session.is_blocked
            # The arguments may have the handle of an actor that the scheduler does not know yet.
            or self._ledger.accepted < engine.hosts.last
        ):  # fmt: skip
            return None
        return line

    def _take_offer(self, callee: Callee) -> None:
        offer, shape, line, callee.offer = callee.offer, callee.shape, callee.line, None
        if offer is None or offer.sequence != callee.last:
            return
        if line is None or line.offer.name != offer.name:
            # The line of an earlier executor is closed when that one closes its end.
            line = self.answers.connect(callee, offer)
        if line is not None:
            if len(line.rests) >= limits.OFFERS_KEPT_MAX:
                line.rests.clear()
            line.rests[shape], callee.started = offer.rest, offer.sequence


def _hurry(callee: Callee) -> None:
    """If the last call is direct and unanswered, the next one would wait for that at the scheduler."""
    line = callee.line
    if line is not None and line.call is not None and line.call.sequence == callee.last:
        # If it fails, the end of the connection is the answer.
        line.send(records.HURRY)
        line.watch()
