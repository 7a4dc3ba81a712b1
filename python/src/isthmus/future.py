"""The future of a task: a `concurrent.futures.Future` that is small enough to create millions.

Three things are created only when needed. Waiters and callbacks exist only for futures that another thread
waits for. The value is unpickled by the first thread that asks for it. The remaining information about the
outcome is decoded when it is read.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Generator
from concurrent.futures import CancelledError, InvalidStateError
from concurrent.futures._base import CANCELLED_AND_NOTIFIED, FINISHED, PENDING, RUNNING
from typing import TYPE_CHECKING, Any, TypeVar, cast

from isthmus_bridge.pickles.dependencies import dependency

from ._base.durations import Duration, in_seconds
from ._base.hyperlink import html_table
from ._session.awaiting import ASYNCIO, await_value, goes_on
from ._session.future_internals import FutureInternals
from ._session.future_owner import Owner, debugging, run_callbacks
from ._session.task_table import (
    NOTHING,
    PICKLED,
    RAW,
    UNFETCHED,
    VALUE,
    awaiting_values,
    fail,
    has_failed,
    outcome_lock,
)
from ._values import outcomes
from ._values.pickling import packing as pickling
from ._values.pickling.kept import Input

T = TypeVar("T")

#: For `wait` and `as_completed` of concurrent.futures. This package uses the lock directly, because an
#: interrupt inside a method of `Condition` could leave the lock acquired for ever.
_condition = threading.Condition(outcome_lock)


class Future(FutureInternals[T], pickling.Dependency):
    """The future outcome of a task. Only `Client.submit` and similar methods create it."""

    __slots__ = ()

    def __init__(self, owner: Owner, size: int, function: Any = None, arguments: Any = "actor") -> None:
        self._owner = owner
        # For `replay`, until the outcome overwrites them; see `_values.pickling.kept`.
        self._head = function
        self._data = arguments
        self.sequence = 0
        self._size = size
        self._state = PENDING
        self._stage = NOTHING
        self._watchers = self._kept = None

    # Attributes that `wait` and `as_completed` of concurrent.futures use.

    if TYPE_CHECKING:
        # `concurrent.futures.as_completed` expects attributes, so type checkers see attributes here.
        _condition: threading.Condition
        _waiters: list[Any]
    else:

        @property
        def _condition(self) -> threading.Condition:
            return _condition

        @property
        def _waiters(self) -> list[Any]:
            if line := self._owner.ledger.unanswered.get(self.sequence):
                line.watch()
            return self._owner.noted_waiters(self._watch().waiters)

    @property
    def _done_callbacks(self) -> list[Callable[[Any], object]]:
        return self._watch().callbacks

    @property
    def _exception(self) -> BaseException | None:  # type: ignore[override]
        return self.exception() if self._state == FINISHED else None

    @property
    def _result(self) -> Any:  # type: ignore[override]
        return None if self._state != FINISHED or self._exception is not None else self.result()

    # The interface of concurrent.futures.

    def cancel(self, *, running: bool = False) -> bool:
        """Cancel the task if it has not begun. True means that its function is never called.

        This waits up to 5 s for the answer of the cluster. In case of doubt, it returns False.

        With `running`, a running task is stopped too: by an exception inside it, then by killing its
        executor. This also happens when an asyncio future that wraps this one is cancelled, unless the task
        is detached or attached, or somebody else still waits for it.
        """
        if not running and sys._getframe(1).f_globals.get("__name__") == ASYNCIO:
            return not goes_on(self, self._watch(), self._owner.ledger) and self._owner.cancel(self, True)
        return self._owner.cancel(self, running)

    def cancelled(self) -> bool:
        """Whether the task was cancelled."""
        return self._state == CANCELLED_AND_NOTIFIED

    def running(self) -> bool:
        """Whether the task has been running for a while (a few milliseconds) and has not ended."""
        return self._state == RUNNING

    def done(self) -> bool:
        """Whether the outcome has arrived."""
        state = self._state
        if state == FINISHED or state == CANCELLED_AND_NOTIFIED:
            return True
        if (unanswered := self._owner.ledger.unanswered) and (line := unanswered.get(self.sequence)):
            line.note_poll()
        return False

    def result(self, timeout: Duration | None = None) -> T:
        """The value of the task. Waits for at most `timeout` seconds.

        A large value stays in the cluster until it is requested by this method, by a callback or by an
        `await`. If it was lost and computing it again failed, the next call of this method tries again.

        Raises the original exception of the task, with the remote traceback as its cause, or
        `CancelledError`, `TimeoutError`, or an exception from `isthmus.errors`.

        If this wait is interrupted in a notebook or at a prompt, the task is cancelled, even if it is
        running, and so are all other tasks submitted by the same cell or statement. In a script, an interrupt
        does not cancel tasks.
        """
        stage = self._stage
        if stage == NOTHING or stage == UNFETCHED:
            self._arrive(None if timeout is None else in_seconds(timeout))
            stage = self._stage
        if stage == PICKLED or stage == RAW:
            stage = self._load()
        if stage == VALUE:
            value: T = self._data
            return value
        if hasattr(self, "_lost") and (again := self._lost.next_try(self._owner)) is not None:
            return cast("T", again.result(timeout))
        try:
            raise self._data
        finally:
            # The traceback refers to this frame. Remove the future from the frame to avoid a reference cycle.
            self = None  # type: ignore[assignment]

    def exception(self, timeout: Duration | None = None) -> BaseException | None:
        """The exception that `result` would raise, or None. Waits for at most `timeout` seconds.

        A large value stays in the cluster (see `result`). In this case None is returned, because the task is
        known to have ended with a value. Only `result` can detect that the value cannot be unpickled here.
        """
        if self._stage == NOTHING:
            self._wait(in_seconds(timeout))
        stage = self._stage
        if stage == PICKLED or stage == RAW:
            stage = self._load()
        if stage == VALUE or stage == UNFETCHED or (hasattr(self, "_lost") and self._lost.is_back()):
            return None
        error: BaseException = self._data
        if self._state == CANCELLED_AND_NOTIFIED:
            raise error
        return error

    def add_done_callback(self, fn: Callable[[Future[T]], object]) -> None:
        """Call `fn` with this future when its value has arrived: in the client's own thread, or at once."""
        sync = self._watch()
        with outcome_lock:
            waits = not self.done() or self._stage == UNFETCHED
            if waits:
                sync.callbacks.append(fn)
            if self._stage == UNFETCHED:
                awaiting_values.add(self)
        if waits:
            self._owner.fetch(self)
        else:
            run_callbacks([fn], self)

    def set_running_or_notify_cancel(self) -> bool:
        """Raise `InvalidStateError`: only executors for threads and processes use this method."""
        raise self._not_settable()

    def set_result(self, _: T) -> None:
        """Raise `InvalidStateError`: only executors for threads and processes use this method."""
        raise self._not_settable()

    def set_exception(self, _: BaseException | None) -> None:
        """Raise `InvalidStateError`: only executors for threads and processes use this method."""
        raise self._not_settable()

    # Additions to this interface.

    @property
    def outcome(self) -> outcomes.Outcome | None:
        """How, where and why there the task ran, and its times; None while it has not ended."""
        head = self._outcome_head()
        return None if head is None else outcomes.describe(head, self._owner.ledger.backends)

    @property
    def output(self) -> outcomes.Output:
        """The output of the task on stdout, on stderr and through `logging`. Waits until it has ended."""
        if self._stage == NOTHING:
            self._wait(None)
        head = self._head if self.sequence else None
        if isinstance(head, outcomes.RawOutcome):
            return outcomes.decode(head)[0].output
        return head.output if isinstance(head, outcomes.Details) else outcomes.Output()

    def stack(self) -> str:
        """What the task is doing now: its Python call stack, or a sentence that says why there is none.

        This works on any machine, also while C code holds the GIL. It shows no values of variables.
        """
        if self.done():
            return f"Task {self.task_id} has ended."
        return cast("str", debugging["stack"](self._owner, self.task_id, is_async=False))

    async def stack_async(self) -> str:
        """Like `stack`, without blocking the event loop."""
        if self.done():
            return self.stack()
        return cast("str", await debugging["stack"](self._owner, self.task_id, is_async=True))

    def replay(self) -> T:
        """Run the call of a failed task again in this thread, so that any debugger can inspect it.

        Returns or raises what the function does. Each replay gets new copies of the arguments and captured
        values as they were at `submit`. Imported modules are those of this process. Task options and the
        initializer do not apply, so a call that hung or crashed its executor can do the same here.

        Raises `CannotReplay` with the reason and a remedy, for example if the task has not failed, is not
        a plain Python call, or had arguments that were too large to keep.
        """
        return cast("T", debugging["replay"](self._owner, self))

    def __await__(self) -> Generator[Any, None, T]:
        return await_value(self, self._owner, self._watch)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle a reference to the task's value, so that a future can be an argument of another task."""
        return dependency, (pickling.dependency_index(self),)

    def __dask_tokenize__(self) -> tuple[str, str]:
        """Identify the value, so that a future can be an argument in an expression of Dask."""
        return "isthmus.Future", self.task_id

    def _repr_html_(self) -> str:
        """The representation in notebooks."""
        facts = {"state": self._words()}
        outcome = self.outcome
        if outcome is not None:
            facts |= {"ended with": outcome.status, "ran": f"{outcome.ran:.3g} s"}
        return html_table(f"Future {self._shown_id()}", facts)

    def __repr__(self) -> str:
        return f"<Future {self._shown_id()} {self._words()}>"

    def _words(self) -> str:
        return {FINISHED: "finished", RUNNING: "running", PENDING: "pending"}.get(self._state, "cancelled")

    def sequence_in(self, client: Any) -> int:
        """The sequence number of the task, for use as a dependency of another task of `client`."""
        if self._owner is not client and client.ledger.detached and not self._owner.ledger.detached:
            raise TypeError(
                f"{self!r} cannot be an argument of a detached actor or task, which would outlive the "
                "client that holds this value: pass its result instead"
            )
        if self._owner is not client:
            raise TypeError(f"{self!r} belongs to another client or a lost session: pass its result instead")
        if self._state == CANCELLED_AND_NOTIFIED and self._head is None:
            # The task may have had a value before the request reached it. `Submitter.add` knows this number.
            return 0
        if not self.sequence:
            raise self._data
        client.ledger.kept.inputs.setdefault(self.sequence, Input(self))
        return self.sequence

    # Internal methods.

    def has_failed(self) -> bool:
        """Whether the task is known to have ended without a value."""
        return has_failed(self)

    def _not_settable(self) -> InvalidStateError:
        return InvalidStateError(
            f"{self!r} can only be set by the cluster: for a future that your program sets, create a "
            "concurrent.futures.Future"
        )


def sized(future: Future[Any], size: int) -> Future[Any]:
    """A provisional future, which is about to get a task that uses this much credit."""
    if future._state == CANCELLED_AND_NOTIFIED:
        raise CancelledError
    future._size = size
    return future


def failed(owner: Owner, error: BaseException) -> Future[Any]:
    """A failed future, for a call that could not be submitted."""
    future: Future[Any] = Future(owner, 0)
    fail(future, error)
    return future


def read_answer(future: object, seconds: float) -> None:
    """If this is the future of an unanswered direct call, wait for it for at most this long."""
    if type(future) is Future and future.sequence in future._owner.ledger.unanswered:
        future._owner.wait_for(future, seconds)
