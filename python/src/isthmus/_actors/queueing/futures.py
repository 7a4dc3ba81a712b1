"""The futures of a pool's calls. They exist before their tasks do."""

from __future__ import annotations

import array
import sys
from collections.abc import Generator, Iterable, Sequence
from concurrent.futures._base import FINISHED, PENDING, RUNNING
from contextvars import Context
from struct import Struct
from typing import Any, Final, Protocol, TypeVar

from ..._base.interrupts import raise_if_from_handler
from ..._base.limits import INLINE_BYTES_MAX
from ..._protocol import wire
from ..._session.awaiting import ASYNCIO, blocked_on, goes_on
from ..._session.future_owner import Awaited
from ..._session.task_table import (
    EXCEPTION,
    NOTHING,
    PICKLED,
    RAW,
    VALUE,
    Callbacks,
    fail,
    outcome_lock,
    settle,
)
from ..._session.threads.engine import Engine
from ..._tasks.provisional import ProvisionalFuture, passed_on
from ..._values import outcomes
from ...future import Future
from .core import CRASHED, LOST, RECALLED, UNSERVED
from .members import Form
from .waiting import USUAL_RANK

T = TypeVar("T")

#: Reads from the head of an outcome for how many microseconds the task ran.
_unpack_ran: Final = Struct("<28xI").unpack_from


class Waiter(Protocol):
    """A thread or a coroutine that waits for one call."""

    def sent(self, line: Any) -> bool:
        """Its task was sent, on this line if it is direct. Returns whether the waiter reads the answer."""

    def ended(self) -> None:
        """The call has ended."""


class Pool(Protocol):
    """What a future needs of the dispatcher."""

    #: Whether the id of a call may be empty.
    is_serving: bool
    queue: Any

    def cancel(self, call: QueuedFuture[Any], running: bool) -> bool:
        """See `Future.cancel`."""

    def withdraw(self, call: QueuedFuture[Any]) -> bool:
        """Cancel a call that has no task, and return true; or else let it keep its task."""

    def fix(self, call: QueuedFuture[Any]) -> None:
        """Send the call now, and never take it back."""

    def wait(self, call: QueuedFuture[Any], timeout: float | None) -> bool:
        """Wait for the outcome. Returns false if the time is up."""

    def awaiter(self, call: QueuedFuture[Any]) -> Any:
        """A future of asyncio that ends with the call; None if the call has to be awaited like any task."""

    def problems(self) -> list[str]:
        """Why members take no calls."""

    def put(self, value: object) -> Future[Any]:
        """See `Client.put`."""


class QueuedFuture(ProvisionalFuture[T]):
    """A call that waits in a pool. It becomes the future of a task, and of another if that is taken back.

    The task of a batch has such a future too, which no caller sees.
    """

    __slots__ = (
        "arguments", "arrived", "flight", "is_bulk", "is_fixed", "is_plain", "kind", "offset", "pool",
        "waiter",
    )  # fmt: skip

    _head: Any
    _data: Any
    _stage: int
    flight: Any

    #: See `core.Call`.
    group: object = None
    rows = 1
    size = losses = 0
    rank = USUAL_RANK
    has_crashed = False
    #: The futures among its arguments. They must exist until its task does.
    inputs: Sequence[Future[Any]] = ()
    #: The provisional ones among them, until they have been put into its arguments.
    late: Sequence[ProvisionalFuture[Any]] = ()
    #: What the hooks have added at `submit`.
    envelope = b""
    #: Inside a task: the attempt that has made the call, and the context of its thread or coroutine.
    parent: object = None
    context: Context | None = None
    #: In an interactive session: the number of the cell that has made the call.
    cell = -1
    #: Whether an earlier task may have run it.
    may_have_run = False
    #: Why the actor has ended in which it was to be repeated.
    last_words = ""

    def __init__(self, engine: Engine, pool: Pool | None, kind: Form, arguments: Any, now: float) -> None:
        # As in `Future`, whose constructor would cost another call.
        self._owner = engine
        self._head = self._watchers = self._kept = self.flight = None
        self._data = "actor"
        self.sequence = self._size = self.offset = 0
        self._state = PENDING
        self._stage = NOTHING
        #: None once the call has ended. It would keep the client alive.
        self.pool = pool
        self.kind = kind
        self.arguments = arguments
        self.arrived = now
        self.waiter: Waiter | None = None
        #: A fixed call keeps its task, because something else refers to that.
        self.is_bulk = self.is_fixed = False
        #: Whether it is a single Python call with small arguments, and with nothing that has to go with it.
        self.is_plain = False

    def cancel(self, *, running: bool = False) -> bool:
        """See `Future`."""
        if not running and sys._getframe(1).f_globals.get("__name__") == ASYNCIO:
            if goes_on(self, self._watch(), self._owner.ledger):
                return False
            running = True
        pool = self.pool
        return self.cancelled() if pool is None or self.done() else pool.cancel(self, running)

    def withdraw(self) -> bool:
        """See `Pool`."""
        pool = self.pool
        return pool is not None and pool.withdraw(self)

    @property
    def task_id(self) -> str:
        """See `Future`."""
        pool = self.pool
        if pool is not None and not pool.is_serving:
            pool.fix(self)
        return super().task_id if self.sequence else ""

    def sequence_in(self, client: Any) -> int:
        """See `Future`."""
        pool = self.pool
        if self._owner is not client:
            return super().sequence_in(client)
        # In a pool with `serving`, it may still be repeated as another task.
        is_open = pool is not None and (pool.is_serving or bool(self.late)) and not self.done()
        if pool is not None and not is_open:
            pool.fix(self)
        return self._placeholder() if is_open or not self.sequence else super().sequence_in(client)

    def stack(self) -> str:
        """See `Future`."""
        return super().stack() if self.task_id else self._without_task()

    async def stack_async(self) -> str:
        """See `Future`."""
        return await super().stack_async() if self.task_id else self._without_task()

    def _without_task(self) -> str:
        return "The call has ended." if self.done() else "The call waits in its pool for a free actor."

    def _obstacles(self) -> list[str]:
        pool = self.pool
        return [] if pool is None else pool.problems()

    def _inputs(self) -> Iterable[Any]:
        return self.inputs

    def _shown_id(self) -> str:
        return super().task_id if self.sequence else f"of {self.kind.options.name}"

    def _waited_for(self, awaited: Awaited, timeout: float | None) -> bool:
        pool = self.pool
        if pool is None or awaited is not self:
            return super()._waited_for(awaited, timeout)
        blocked_on.append(id(self))
        try:
            return pool.wait(self, timeout)
        finally:
            blocked_on.remove(id(self))

    def __await__(self) -> Generator[Any, None, T]:
        pool = self.pool
        woken = None if pool is None else pool.awaiter(self)
        if woken is not None:
            blocked_on.append(id(self))
            try:
                yield from woken
            except BaseException:
                blocked_on.remove(id(self))
                self.waiter = None
                is_cancelled = sys.exc_info()[0] is sys.modules["asyncio"].CancelledError
                if is_cancelled and not goes_on(self, self._watch(), self._owner.ledger):
                    self.cancel(running=True)
                raise
            blocked_on.remove(id(self))
            if self._stage == PICKLED or self._stage == VALUE:
                return self.result()
        return (yield from super().__await__())

    def holds_much(self) -> bool:
        """Whether it has large arguments or a large value, which the pool should not keep for long."""
        return self._size >= INLINE_BYTES_MAX

    def forget_watchers(self) -> None:
        """In a forked child, nobody waits for it."""
        self._watchers = self.waiter = None

    def _comes_back(self, head: wire.OutcomeHead) -> bool:
        flight, ledger, sequence = self.flight, self._owner.ledger, self.sequence
        if self.is_fixed or flight is None or sequence in ledger.unanswered:
            return False
        setback, pool = self._setback(head), flight.calls[0].pool
        if not setback or pool is None:
            return False
        if setback == UNSERVED and flight.is_suspect:
            # The error of this task would say that the call was not run, so the pool has to word one.
            flight.calls[0].last_words = head.detail.partition("was not run: ")[2]
        elif not pool.queue.repeats(flight, setback):
            return False
        # No calls in these lines; see `interrupts`.
        flight.returned = setback
        self.sequence, self._state = 0, PENDING
        ledger.credit.bytes_finished += self._size
        ledger.released += (sequence,)
        del ledger.table[sequence]
        return True

    def _setback(self, head: wire.OutcomeHead) -> str:
        """Empty if another task would not help, or is not wanted."""
        status, reason, code = wire.STATUSES[head.status], wire.REASONS[head.reason], outcomes.code_of(head)
        flight = self.flight
        if reason == "clientRequest":
            # If it runs, the pool's request was refused, and this is that of somebody else.
            is_own = flight.is_asked and not (status == "cancelled" and self._state == RUNNING)
            return RECALLED if is_own and not flight.is_cancelled else ""
        if code == outcomes.ACTOR_ENDED_BEFORE_CALL:
            return "" if flight.is_cancelled else UNSERVED
        if len(flight.calls) == 1 and self.kind.options.retries:
            # The scheduler has repeated it.
            return ""
        has_crashed = reason == "executorCrashed" and code != outcomes.EXECUTOR_KILLED_FROM_OUTSIDE
        if reason == "memoryLimit" or has_crashed:
            return CRASHED
        is_lost = status == "lost" and reason in ("executorCrashed", "workerLost", "notIdempotent")
        return LOST if is_lost or code == outcomes.ACTOR_ENDED_DURING_CALL else ""

    def has_lost_actor(self) -> bool:
        """Whether its task has failed because its actor has ended."""
        kept = self._head
        if isinstance(kept, outcomes.RawOutcome):
            kept = outcomes.decode(kept)[0]
        return isinstance(kept, outcomes.Details) and outcomes.code_of(kept.head) in outcomes.ACTOR_ENDED

    def let_go(self) -> float | None:
        """If this single call has a small value, do what `finish` does, and return `run_seconds`."""
        head, waiter = self._head, self.waiter
        if type(head) is not bytes or self._state != FINISHED:
            return None
        if waiter is not None:
            waiter.ended()
        self.arguments = self.flight = self.waiter = self.pool = None
        microseconds: int = _unpack_ran(head)[0]
        return microseconds / 1e6

    def run_seconds(self) -> float | None:
        """For how long the task has run; None if it has ended without a value."""
        head = self._head
        if type(head) is bytes:
            microseconds: int = _unpack_ran(head)[0]
            return microseconds / 1e6
        outcome = self.outcome
        return None if outcome is None or outcome.status != "value" else outcome.ran

    def share_with(self, caller: BatchedFuture[Any]) -> Callbacks:
        """End a call of this batch, which has ended. Returns the callbacks to call."""
        if not self.has_failed():
            return settle(caller, self._head, None, PICKLED, FINISHED)
        # Nobody has decoded the outcome, so each caller gets an exception of its own.
        if self._stage == RAW:
            return settle(caller, self._head, self._data, RAW, self._state)
        return fail(caller, self._data)


class BatchedFuture(QueuedFuture[T]):
    """One caller's part of a batch. It shows the sequence number of the batch's task."""

    __slots__ = ("batch", "first", "group", "rows", "size", "total")

    #: Whether the caller has passed lists, and gets a list.
    has_lists = False
    #: The future of `put` with its value.
    _sent_value: Future[Any] | None = None
    #: The future of the batch, the place of this call's first row in that, and the number of all rows.
    batch: QueuedFuture[Any] | None
    first: int
    total: int

    def running(self) -> bool:
        """See `Future`."""
        batch = self.batch
        return batch is not None and not self.done() and batch.running()

    def _load(self) -> int:
        if self._stage != PICKLED:
            return super()._load()
        batch, stage = self.batch, VALUE
        assert batch is not None, "a value comes from a batch"
        value: Any = batch.exception()
        if value is None:
            try:
                value = self._part_of(batch.result())
            except Exception as error:
                raise_if_from_handler(error)
                value, stage = error, EXCEPTION
        else:
            stage = EXCEPTION
        with outcome_lock:
            # Another thread may have been faster. All callers must get the same object.
            if self._stage == PICKLED:
                self._data, self._stage = value, stage
            return self._stage

    def _part_of(self, results: Any) -> Any:
        name = self.kind.options.name
        if not isinstance(results, (list, tuple, array.array)) and not _has_rows(results):
            raise TypeError(
                f"{name} takes batches, so it has to return a list, tuple, array or tensor with one result "
                f"for each input, not {type(results).__name__}"
            )
        if len(results) != self.total:
            raise ValueError(
                f"{name} returned {len(results)} results for a batch of {self.total}: return one for each "
                "input, in their order"
            )
        return results[self.first : self.first + self.rows] if self.has_lists else results[self.first]

    def sequence_in(self, client: Any) -> int:
        """See `Future`. No task has this value alone."""
        return self._placeholder() if self._owner is client else super().sequence_in(client)

    def final_sequence(self) -> int:
        """See `ProvisionalFuture`. The value is sent with `put`."""
        if self.cancelled():
            return 0
        if (error := self.exception()) is not None:
            if self.batch is not None and self.batch.has_failed():
                return self.batch.final_sequence()
            raise passed_on(error)
        if self._sent_value is None:
            assert self.pool is not None, "it is kept for this"
            sent = self.pool.put(self.result())
            with outcome_lock:
                # Another thread may have been faster, and the task that it submits needs its future.
                self._sent_value = self._sent_value or sent
        return self._sent_value.sequence_in(self._owner)

    def __del__(self) -> None:
        """Release nothing, because the task belongs to the batch."""


def _has_rows(value: Any) -> bool:
    """Whether it is an array or a tensor with at least one axis. A data frame is indexed in another way."""
    return hasattr(value, "__dlpack__") and bool(getattr(value, "shape", None))
