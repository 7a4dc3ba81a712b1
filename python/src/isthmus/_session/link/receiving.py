"""Processes received records: stores outcomes in their futures and marks running tasks.

This runs under the lock of the link, for thousands of records at a time, so it only splits the data. Values
are unpickled later by the thread that asks for them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures._base import CANCELLED_AND_NOTIFIED, FINISHED
from typing import Any, Final

from ..._protocol import wire
from ..._values.outcomes import RawOutcome, head_of
from ...errors import ClusterError
from ..future_internals import comes_back
from ..ledger import Ledger, Received
from ..task_table import (
    RAW,
    UNFETCHED,
    Callbacks,
    Ended,
    has_callbacks,
    has_failed,
    is_unfetched,
    keep_call,
    label_of,
    outcome_lock,
    settle,
)
from .driver_output import notices
from .fallbacks import Fallbacks
from .lost_values import allow_tries
from .output import Forwarder
from .suspension import Suspension
from .transfers import Transfers
from .unfetched import UnfetchedValues

_STATUS_CANCELLED: Final = wire.STATUSES.index("cancelled")
_STATUS_REFUSED: Final = wire.STATUSES.index("refused")
_REASON_INITIALIZER: Final = wire.REASONS.index("initializerFailed")
_REASON_VALUE_LOST: Final = wire.REASONS.index("valueLost")
#: The service message of a scheduler that cannot store its state begins with this name and its length.
_STALL: Final = b"\x05state"


class _Found:
    """Results of a frame that are processed after the whole frame has been read."""

    def __init__(self) -> None:
        self.ended: list[Ended] = []
        #: Outcomes that report a failed initializer.
        self.refused: list[RawOutcome] = []
        #: Futures whose values have to be requested for a callback.
        self.called_back: list[Any] = []
        #: The tasks whose values came in chunks.
        self.transferred: list[int] = []


class Receiver:
    """Processes the records of data frames. The caller holds the lock of the link."""

    def __init__(
        self,
        ledger: Ledger,
        unfetched: UnfetchedValues,
        fallbacks: Fallbacks,
        transfers: Transfers,
        suspension: Suspension,
    ) -> None:
        self._ledger = ledger
        self._unfetched = unfetched
        self._fallbacks = fallbacks
        self.transfers = transfers
        self._suspension = suspension
        #: For the tasks that a thread is cancelling, the callbacks that this thread has to run.
        self.caught: dict[int, Callbacks] = {}
        #: The function of the next task that is to run here.
        self._definition: Received | None = None
        #: Prints the output of tasks, if this was requested.
        self.forwarder: Forwarder | None = None
        #: Called with each message of a debugger, if the hello has asked for them.
        self.when_told: Callable[[bytes], None] | None = None
        #: Called with the outcome of each task that was refused.
        self.when_refused: Callable[[wire.OutcomeHead], None] | None = None

    def absorb(self, frame: bytes, records: int, attachments: Sequence[wire.Bytes]) -> list[RawOutcome]:
        """Process one frame. Processing it twice does no harm. Raises `WireError`.

        Returns the outcomes that report a failed initializer of this client.
        """
        ledger, unfetched = self._ledger, self._unfetched
        found = _Found()
        try:
            # While this lock is held, a future without watchers cannot get one.
            with outcome_lock:
                self._take_apart(frame, records, attachments, found)
            for future in found.called_back:
                unfetched.fetch(future)
            for ended in found.ended:
                callbacks = settle(*ended)
                if callbacks and ended[4] == CANCELLED_AND_NOTIFIED and ended[0].sequence in self.caught:
                    self.caught[ended[0].sequence] += callbacks
                elif callbacks:
                    ledger.call_back(ended[0], callbacks)
                if ledger.has_unfetched and ended[3] != UNFETCHED:
                    unfetched.arrived(ended[0].sequence)
            # Update this after the futures: a thread that sees a new value must be able to find the failed
            # future.
            ledger.failures += sum(has_failed(ended[0]) for ended in found.ended)
            if found.transferred:
                self.transfers.delivered(found.transferred)
        except BaseException:
            ledger.put_back(found.ended)
            raise
        return found.refused

    def _take_apart(
        self, frame: bytes, records: int, attachments: Sequence[wire.Bytes], found: _Found
    ) -> None:
        ledger = self._ledger
        offset = wire.FRAME_HEADER_BYTES
        used = 0
        while True:
            offset, records = ledger.take_values(frame, offset, records, found.ended)
            if not records:
                return
            record = wire.decode_record(frame, offset, used)
            if record.type == wire.REPLY and ledger.calls is not None:
                offset, records = ledger.calls.take_replies(frame, offset, records)
                continue
            used += record.attachments
            if used > len(attachments):
                raise wire.WireError(f"{used} attachments announced, {len(attachments)} came")
            if record.type == wire.OUTCOME:
                raw = RawOutcome(
                    frame[record.start : record.end], attachments[record.first_attachment : used]
                )
                if record.flags & wire.VALUE_IS_TRANSFERRED:
                    raw = self._with_chunks(raw, found)
                self._outcome(raw, bool(record.flags & wire.VALUE_IS_LEFT), found)
            elif record.type in (wire.FUNCTION, wire.RUN_INSIDE):
                received = frame, record, attachments[record.first_attachment : used]
                if record.type == wire.FUNCTION:
                    self._definition = received
                else:
                    ledger.inner.append((self._definition, received))
                    self._definition = None
            elif record.type == wire.TRANSFER:
                self.transfers.take(frame, record, attachments[record.first_attachment : used])
            else:
                self._note(frame, record, attachments[record.first_attachment : used])
            offset = record.end
            records -= 1

    def _with_chunks(self, raw: RawOutcome, found: _Found) -> RawOutcome:
        """The outcome as if its value had been attached to it."""
        sequence = wire.decode_outcome_head(raw.body, 0)[0].sequence
        found.transferred.append(sequence)
        return RawOutcome(raw.body, [*self.transfers.parts(sequence), *raw.attachments])

    def _note(self, frame: bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> None:
        """Process a record that only informs the client."""
        ledger = self._ledger
        if record.type == wire.ACCEPTED:
            ledger.accepted = wire.decode_accepted(frame, record)
        elif record.type == wire.STARTED:
            for _, sequence, _ in wire.decode_attempts(frame, record):
                ledger.started(sequence)
                if self.forwarder is not None:
                    self.forwarder.started(ledger.table.get(sequence))
        elif record.type == wire.SUSPENDED:
            self._suspension.take(*wire.decode_report(frame, record, attachments))
        elif record.type == wire.DIRECT_OFFER and ledger.direct is not None:
            ledger.direct.offered(frame[record.start : record.end])
        elif record.type == wire.SERVICE_MESSAGE and frame.startswith(_STALL, record.start):
            reason = str(frame[record.start + len(_STALL) : record.end], "utf-8", "replace")
            ledger.stall = ClusterError(f"the tasks are not confirmed, and may still run, because {reason}")
        elif record.type == wire.SERVICE_MESSAGE and self.when_told is not None:
            self.when_told(frame[record.start : record.end])
        elif record.type == wire.BACKENDS:
            ledger.backends = wire.decode_backends(frame, record)
        elif record.type in (wire.MEMORY_REPORT, wire.BATCH_REPORT):
            request, report = wire.decode_report(frame, record, attachments)
            if request in ledger.reports:
                ledger.reports[request] = report

    def _outcome(self, raw: RawOutcome, is_left: bool, found: _Found) -> None:
        """Process an outcome in its general form.

        `is_left` means that its value is large and was left out.
        """
        ledger = self._ledger
        head = head_of(raw)
        if head.reason == _REASON_INITIALIZER:
            found.refused.append(raw)
        if head.status == _STATUS_REFUSED and self.when_refused is not None:
            self.when_refused(head)
        future = ledger.table.get(head.sequence)
        if future is None:
            ledger.given_up.discard(head.sequence)
            future = self._unfetched.future(head.sequence)
            if future is not None and is_unfetched(future) and not is_left:
                if head.reason == _REASON_VALUE_LOST:
                    allow_tries(future, self._unfetched.add)
                found.ended.append((future, raw, raw, RAW, None))
            return
        if head.status and comes_back(future, head):
            return
        if head.choice in ledger.noted_choices:
            self._fallbacks.note(future, head)
        self._fallbacks.warn_if_quiet(head, raw)
        if is_left:
            self._unfetched.add(future)
            if has_callbacks(future):
                # A callback may ask for the value in a place where it must not block, so fetch the value
                # first.
                found.called_back.append(future)
                return
        if self.forwarder is not None:
            self.forwarder.arrived(future, raw)
        elif label_of(future)[1].drives is not None:
            self._fallbacks.warn(notices(raw))
        state = CANCELLED_AND_NOTIFIED if head.status == _STATUS_CANCELLED else FINISHED
        if head.status:
            keep_call(future, state)
        ledger.take_out(future, raw, raw, UNFETCHED if is_left else RAW, state, found.ended)
