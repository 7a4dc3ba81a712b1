"""Holds back the calls that take a provisional future, until that has a task to depend on.

The arguments of such a call are already encoded. The later calls of the same actor are held behind it, so
that they keep their order. A thread submits the calls, and exists only while there are any. The client's own
thread would not do, because a callback may wait there for one of them.

The lock of the outbox protects the tables. So a call is either cancelled here or gets its task, never both.
"""

from __future__ import annotations

import contextlib
import heapq
import math
import queue
import sys
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Iterable
from concurrent.futures import CancelledError
from contextvars import copy_context
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple, Protocol, TypeVar

from isthmus_bridge.runtime import task_end

from .._base import limits
from .._base.interrupts import is_interactive
from .._protocol import wire
from .._session.awaiting import ASYNCIO, goes_on
from .._session.future_internals import with_causes
from .._session.future_owner import Awaited, run_callbacks
from .._session.link.option_sets import OptionSet
from .._session.task_table import (
    Callbacks,
    Dependent,
    add_dependent,
    dependents_of,
    fail,
    forget_watchers,
    outcome_lock,
    set_label,
)
from .._session.threads.engine import Engine
from .._session.threads.subtasks import Attempt, current_attempt
from .._session.threads.waiting import Condition
from ..errors import DeadlineExceeded, ForkedClientError
from ..future import Future
from .provisional import ProvisionalFuture, final_sequences, other_inputs, provisional_inputs

T = TypeVar("T")


class EncodedCall(NamedTuple):
    """What `Submitter.add` needs to make a task."""

    number: int
    options: OptionSet
    kind: int
    arguments: wire.Payload
    dependencies: list[int]
    #: The credit that the task will use.
    size: int


class HeldFuture(ProvisionalFuture[T]):
    """The future of a held call. It becomes that of its task."""

    __slots__ = ()

    #: None once the call has a task or has ended.
    call: _Call | None = None

    def is_final(self) -> bool:
        """See `ProvisionalFuture`."""
        return bool(self.sequence) or self.done()

    def sequence_in(self, client: Any) -> int:
        """See `Future`."""
        if self._owner is client and not self.sequence:
            return self._placeholder()
        return super().sequence_in(client)

    def cancel(self, *, running: bool = False) -> bool:
        """See `Future`."""
        if not running and sys._getframe(1).f_globals.get("__name__") == ASYNCIO:
            if goes_on(self, self._watch(), self._owner.ledger):
                return False
            running = True
        if self._owner.ledger.is_changing_here():
            # This is a signal handler that must not take the locks.
            self._owner.later(partial(self.cancel, running=running))
            return False
        return self.withdraw() or self._owner.cancel(self, running)

    def withdraw(self) -> bool:
        """Cancel the call if it has no task yet, and return whether that was so."""
        call = self.call
        callbacks = None if call is None else call.holder.end(self, CancelledError())
        run_callbacks(callbacks or [], self)
        return callbacks is not None

    @property
    def task_id(self) -> str:
        """See `Future`. This waits until the call has a task."""
        has_task(self)
        return super().task_id

    def stack(self) -> str:
        """See `Future`."""
        return super().stack() if self.is_final() else "The call waits in its client for the call of a pool."

    async def stack_async(self) -> str:
        """See `Future`."""
        return await super().stack_async() if self.is_final() else self.stack()

    def keep_for_replay(self, function: Any, arguments: Any) -> None:
        """Keep what the constructor of `Future` gets for other tasks."""
        with outcome_lock:
            if not self.done():
                self._head = function
                self._data = arguments

    def _shown_id(self) -> str:
        call = self.call
        name = None if call is None else call.encoded.options.given.name
        return super().task_id if self.sequence else f"of {name or 'a call'}"

    def _inputs(self) -> Iterable[Any]:
        call = self.call
        return super()._inputs() if call is None else call.inputs

    def _waited_for(self, awaited: Awaited, timeout: float | None) -> bool:
        try:
            return super()._waited_for(awaited, timeout)
        except KeyboardInterrupt:
            if is_interactive():
                self.withdraw()
            raise


def has_task(future: Future[Any]) -> bool:
    """Whether the call has become a task. If it is held, this waits until that is decided."""
    if isinstance(future, HeldFuture) and (call := future.call) is not None:
        call.holder.engine.wait_for(Condition(future.is_final), None)
    return bool(future.sequence)


class TaskMaker(Protocol):
    """What is needed of the `Submitter`."""

    def check(self, number: int, late: bool) -> None:
        """Raise an exception if no task with this function can be submitted."""

    def add_held(self, encoded: EncodedCall, future: HeldFuture[Any]) -> None:
        """Make the task of a call whose dependencies are final."""


class _Call:
    """A held call, with what its task needs of the moment of `submit`."""

    def __init__(self, holder: HeldCalls, encoded: EncodedCall, serial: int) -> None:
        engine = holder.engine
        self.holder = holder
        self.encoded = encoded
        self.serial = serial
        provisional = provisional_inputs(encoded.dependencies)
        self.inputs: list[Future[Any]] = [*provisional, *other_inputs(engine, encoded.dependencies)]
        #: The inputs that are not final yet, and the first input that has ended without a value.
        self.awaited: set[Future[Any]] = set(provisional)
        self.failed_input: Future[Any] | None = None
        deadline = encoded.options.given.deadline
        self.expires_at = math.inf if deadline is None else time.monotonic() + deadline
        self.context = copy_context()
        self.parent = None if engine.blocked is None else current_attempt()
        self.cell = _cell(engine)


class _Waiter(Dependent):
    """Tells a held call of the ends of its inputs. These keep it, so it must not keep the call alive."""

    def __init__(self, future: HeldFuture[Any]) -> None:
        self._future = weakref.ref(future)

    def add_result(self, future: Any) -> None:
        """See `Dependent`."""
        held = self._future()
        if held is None or (call := held.call) is None:
            return
        call.awaited.discard(future)
        if call.failed_input is None and future.has_failed():
            call.failed_input = future
        if not call.awaited or call.failed_input is not None:
            call.holder.due.put(held)


class HeldCalls:
    """The held calls of one session. While there are any, it is a `Feed` and a `Tended` of the engine."""

    #: See `Feed`. Its calls may come from many tasks.
    parent: Attempt | None = None

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self._ledger = engine.ledger
        self._lock = engine.ledger.outbox_lock
        #: The futures whose calls may be ready to go on, for the thread.
        self.due: queue.SimpleQueue[HeldFuture[Any] | None] = queue.SimpleQueue()
        #: All of them, and those of each actor that keeps the order of its calls; oldest first.
        self.futures: OrderedDict[HeldFuture[Any], _Call] = OrderedDict()
        self.by_actor: dict[str, OrderedDict[HeldFuture[Any], None]] = {}
        self._deadlines: list[tuple[float, int, weakref.ref[HeldFuture[Any]]]] = []
        self._parents: set[Attempt] = set()
        self._bytes = 0
        #: The serial numbers of the last call, and of the last one before a `flush`.
        self._serial = 0
        self._flushed_serial = 0
        self._has_thread = False

    def hold(self, maker: TaskMaker, encoded: EncodedCall, late: bool) -> HeldFuture[Any]:
        """Add a call. For `late`, see `Submitter.add`."""
        future: HeldFuture[Any] = HeldFuture(self.engine, 0)
        set_label(future, encoded.number, encoded.options.given)
        if len(self.futures) >= limits.HELD_SEGMENTS_MAX:
            codec, data, buffers = encoded.arguments
            encoded = encoded._replace(arguments=wire.Payload(codec, bytes(data), list(map(bytes, buffers))))
        try:
            self._wait_for_room(encoded.size)
            with self._lock:
                maker.check(encoded.number, late)
                call = self._add(future, encoded)
                if not self._has_thread:
                    threading.Thread(
                        target=self._run, args=(maker,), name="isthmus held", daemon=True
                    ).start()
                    self._has_thread = True
            self._watch_inputs(future, call)
        except BaseException as error:
            # The caller does not get the future.
            future.cancel(running=True)
            self.engine.cancelling.submit_interrupted(None, error)
            raise
        return future

    def _wait_for_room(self, size: int) -> None:
        """Held calls have the same limits as unfinished tasks."""

        def has_room() -> bool:
            tasks_max, bytes_max = self._ledger.credit.most
            return not self.futures or (len(self.futures) < tasks_max and self._bytes + size <= bytes_max)

        if not has_room():
            self.engine.wait_for(Condition(has_room), None)

    def _add(self, future: HeldFuture[Any], encoded: EncodedCall) -> _Call:
        engine = self.engine
        role = encoded.options.given.role
        self._serial += 1
        call = _Call(self, encoded, self._serial)
        engine.outbox.pin(encoded.number)
        # No calls in these lines; see `interrupts`.
        future.call = call
        self.futures[future] = call
        self._bytes += encoded.size
        if role is not None and role.callee and not role.is_unordered:
            self.by_actor.setdefault(role.callee, OrderedDict())[future] = None
        if call.expires_at < math.inf:
            heapq.heappush(self._deadlines, (call.expires_at, call.serial, weakref.ref(future)))
        if call.parent is not None and call.parent not in self._parents:
            self._parents.add(call.parent)
            task_end.add(call.parent, partial(self._parent_ends, call.parent))
        engine.feeds.add(self)
        engine.lead.tended.add(self)
        return call

    def _watch_inputs(self, future: HeldFuture[Any], call: _Call) -> None:
        waiter = _Waiter(future)
        for source in call.inputs:
            with outcome_lock:
                add_dependent(source, waiter)
                if source.is_final() if isinstance(source, ProvisionalFuture) else source.done():
                    waiter.add_result(source)
            if (line := self._ledger.unanswered.get(source.sequence)) is not None:
                # No caller may ever read the answer to this direct call.
                line.watch()
        self.due.put(future)

    def _run(self, maker: TaskMaker) -> None:
        while True:
            with self._lock:
                if not self.futures:
                    self._has_thread = False
                    self._deadlines.clear()
                    self.due = queue.SimpleQueue()
                    return
                left = self._deadlines[0][0] - time.monotonic() if self._deadlines else None
                if left is not None and left <= 0:
                    self.due.put(heapq.heappop(self._deadlines)[2]())
            with contextlib.suppress(queue.Empty):
                self._advance(maker, self.due.get(timeout=None if left is None else max(left, 0)))

    def _advance(self, maker: TaskMaker, future: HeldFuture[Any] | None) -> None:
        """Submit or end this call if its time has come."""
        if future is None or (call := future.call) is None:
            return
        encoded = call.encoded
        try:
            options = _with_time_left(future, call)
            if (call.awaited and call.failed_input is None) or not self._is_next(future, options.callee):
                return
            encoded = encoded._replace(options=options, dependencies=self._dependencies(call))
            # Inside a task, the context says whose task this becomes.
            call.context.run(maker.add_held, encoded, future)
        except BaseException as error:
            if callbacks := self.end(future, error):
                self._ledger.call_back(future, callbacks)
        with self._lock:
            self._remove(future)
        with outcome_lock:
            for dependent in dependents_of(future):
                dependent.add_result(future)
        if (line := self._ledger.unanswered.get(future.sequence)) is not None:
            line.watch()
        self.engine.push()
        self._wake()

    def _is_next(self, future: HeldFuture[Any], actor: str) -> bool:
        with self._lock:
            return next(iter(self.by_actor.get(actor) or (future,))) is future

    def _dependencies(self, call: _Call) -> list[int]:
        if any(source.cancelled() for source in call.inputs):
            raise CancelledError("a future among its arguments was cancelled")
        if call.failed_input is None:
            return final_sequences(call.encoded.dependencies)
        # The task will not run, so it needs only the dependency whose failure the scheduler passes on.
        return final_sequences([call.failed_input.sequence_in(self.engine)])

    def end(self, future: HeldFuture[Any], error: BaseException) -> Callbacks | None:
        """End a call with this error. Returns its callbacks, or None if it has a task or has ended before."""
        with self._lock:
            if future.is_final():
                return None
            callbacks = fail(future, error)
            self._remove(future)
        self._wake()
        return callbacks

    def _remove(self, future: HeldFuture[Any]) -> None:
        call = self.futures.pop(future, None)
        if call is None:
            return
        future.call = None
        self._bytes -= call.encoded.size
        self.engine.outbox.unpin(call.encoded.number)
        actor = call.encoded.options.callee
        if (waiting := self.by_actor.get(actor)) is not None:
            waiting.pop(future, None)
            self.due.put(next(iter(waiting), None))
            if not waiting:
                del self.by_actor[actor]
        if not self.futures:
            self.engine.feeds.discard(self)
            self.engine.lead.tended.discard(self)
            self.due.put(None)

    def _wake(self) -> None:
        """No message tells the threads that wait."""
        self.engine.lead.drained(1)
        self.engine.wake()

    def unsent(self) -> list[HeldFuture[Any]]:
        """The futures of all calls, oldest first."""
        return [future for future, _ in self._calls()]

    def _calls(self) -> list[tuple[HeldFuture[Any], _Call]]:
        with self._lock:
            return list(self.futures.items())

    def _parent_ends(self, attempt: Attempt, how: task_end.How) -> None:
        """Like its other tasks, the calls of a task are cancelled with it, or must reach the scheduler."""
        self._parents.discard(attempt)
        futures = [future for future, call in self._calls() if call.parent == attempt]
        if how == "stopped":
            for future in futures:
                future.cancel(running=True)
            return
        for future in futures:
            has_task(future)
        ledger = self._ledger
        last = ledger.sequence
        self.engine.wait_for(Condition(lambda: ledger.has_accepted(last) or ledger.has_failed), None)

    # The interface of `lead.Tended`.

    def tend(self) -> float:
        """The thread of the calls does all the work."""
        return math.inf

    def flush(self) -> None:
        """Note the calls that `is_flushed` waits for."""
        self._flushed_serial = self._serial

    def is_flushed(self) -> bool:
        """Whether the calls before the last `flush` have become tasks or have ended."""
        with self._lock:
            oldest = next(iter(self.futures.values()), None)
        return oldest is None or oldest.serial > self._flushed_serial

    def interrupted(self, waited: set[int]) -> set[int]:  # noqa: ARG002
        """Cancel the calls of the interrupted cell."""
        cell = _cell(self.engine)
        for future, call in self._calls():
            if call.cell == cell:
                future.cancel(running=True)
        return set()

    # The interface of a `Feed`.

    def finish(self) -> None:
        """The client shuts down. It waits until this is no longer one of its feeds."""

    def give_up(self) -> None:
        """Cancel all calls."""
        for future in self.unsent():
            future.cancel(running=True)

    def forked(self) -> None:
        """The calls belong to the parent process. The child gets another session."""
        error = ForkedClientError("this call belongs to the parent process: submit it again in the child")
        for future in self.futures:
            future.call = None
            forget_watchers(future)
            fail(future, error)
        self.futures.clear()
        self.by_actor.clear()
        self.engine.lead.tended.discard(self)


def _cell(engine: Engine) -> int:
    """The number of the running cell of an interactive session, or else -1."""
    if not is_interactive():
        return -1
    cells = engine.ledger.cells
    cells.note(engine.ledger.sequence)
    return cells.number


def _with_time_left(future: HeldFuture[Any], call: _Call) -> OptionSet:
    """The options of the task, whose deadline counts from `submit`. Raises `DeadlineExceeded`."""
    options = call.encoded.options
    deadline = options.given.deadline
    if deadline is None:
        return options
    left = call.expires_at - time.monotonic()
    if left <= 0:
        words = f"a call did not end within its deadline of {deadline:g} s and was given up"
        raise DeadlineExceeded(with_causes(words, [future]))
    return OptionSet(replace(options.given, deadline=left))
