"""The side of a pool's queue that callers use: submitting a call, and waiting for it."""

from __future__ import annotations

import math
import pickle
import sys
import threading
import time
from collections import deque
from collections.abc import Sequence
from concurrent.futures import CancelledError
from contextvars import copy_context
from functools import partial
from typing import Any, Final

from isthmus_bridge.base.client_features import hooks
from isthmus_bridge.runtime import task_end
from isthmus_bridge.values import neutral

from ..._base import limits as client_limits
from ..._base.interrupts import is_interactive, raise_if_from_handler
from ..._base.threaded import stop_of_thread
from ..._services.streams.reader import Reader
from ..._session.future_internals import set_limits
from ..._session.link.option_sets import DEFAULTS
from ..._session.task_table import outcome_lock
from ..._session.threads.subtasks import Attempt, current_attempt
from ..._session.threads.waiting import Condition, running_loop
from ..._tasks.provisional import ProvisionalFuture, other_inputs, provisional_inputs
from ..._tasks.requests.put import put
from ..._tasks.submitter import Submitter
from ..._values.pickling.diagnosis import not_serializable, wrapped
from ..._values.pickling.packing import PROTOCOL, Packed
from ...errors import LimitExceeded, PoolFull
from ...future import Future
from .. import limits
from ..health import problems
from ..serving import Serving
from . import arguments
from .dispatcher import Dispatcher
from .futures import BatchedFuture, QueuedFuture
from .members import Form
from .sending import Call
from .waiters import Awaiter, LoopReader, Sleeper

_monotonic = time.monotonic
_dumps = pickle.dumps
_are_plain = arguments.PLAIN.issuperset
_PLAIN_OR_BYTES: Final = arguments.PLAIN | {bytes}
#: Contains "ps1" in interactive sessions; see `interrupts.is_interactive`.
_system: Final = vars(sys)
#: While calls pile up, every so many take a step, which may find the backlog large enough to send ahead.
_CALLS_PER_STEP: Final = 32
#: If so many calls wait although no caller does, they come from a loop.
_SERIES_CALLS: Final = 3


class Front(Dispatcher):
    """A dispatcher with the methods for callers. See `futures.Pool`."""

    def __init__(self, submitter: Submitter, serving: Serving | None) -> None:
        super().__init__(submitter, serving or Serving())
        self.is_serving = self.queue.reorders = serving is not None
        #: The parked calls whose `late` inputs have ended.
        self.unfilled: deque[Call] = deque()
        #: The size of the arguments of all calls so far.
        self._bytes = 0
        #: Up to this total, the waiting calls are known to be within the client's limit of bytes.
        self._bytes_allowed = 0
        self._readers: dict[Any, LoopReader] = {}
        #: The number of threads that wait for calls.
        self._threads = 0
        #: The tasks in this process that have made calls.
        self._parents: set[Attempt] = set()
        self._is_deferred = False

    def submit(
        self, form: Form, args: tuple[Any, ...], kwargs: dict[str, Any], is_bulk: bool = False
    ) -> Future[Any]:
        """Add a call that is a task of its own. `args` are those of the task."""
        waiting = self.queue.waiting
        if waiting or self.parked or self.ledger.refusal is not None:
            self._check(is_bulk)
        packed: Any = None
        try:
            if form.is_plain and not kwargs and (_are_plain(map(type, args)) or _are_small(args)):
                packed = _dumps((args, kwargs), PROTOCOL), (), ()
            if packed is None or len(packed[0]) >= client_limits.INLINE_BYTES_MAX:
                keep = self.submitter.keep if len(waiting) < limits.POOL_SEGMENTS_MAX else bytes
                packed = arguments.whole(self.engine, args, kwargs, form.function is None, keep)
        except Exception as error:
            raise_if_from_handler(error)
            # The usual way knows the handles of other engines, and explains all other failures.
            member: Any = self.queue.least_busy()
            function = form.function or member.target.function
            return self.submitter.submit(function, args, kwargs, member.options(form))
        call: Call = QueuedFuture(self.engine, self, form, packed, _monotonic())
        call.is_bulk = is_bulk
        data, buffers, dependencies = packed
        call.is_plain = form.is_plain and not buffers and len(data) < client_limits.INLINE_BYTES_MAX
        return self._add(call, packed.size if buffers else len(data), dependencies, ())

    def submit_rows(
        self,
        form: Form,
        lists: Sequence[Sequence[Any]],
        names: tuple[str, ...],
        is_bulk: bool,
        has_lists: bool,
        settings: tuple[int, ...] = (),
    ) -> Future[Any]:
        """Add a part of a batch: a list for each parameter. The last parameters have these names."""
        self._check(is_bulk)
        is_swift, count = form.function is None, len(lists) - len(names)
        late: list[ProvisionalFuture[Any]] = []
        try:
            part: Any = arguments.columns(self.engine, lists, names, is_swift, late, settings)
            if part is None or (late and not all(isinstance(one, BatchedFuture) for one in late)):
                given = [one[0] if place in settings else list(one) for place, one in enumerate(lists)]
                named = dict(zip(names, given[count:], strict=True))
                args = (form.method, *given[:count])
                alone = arguments.whole(self.engine, args, named, is_swift, bytes)
                part = alone if part is None else part._replace(alone=alone)
        except LimitExceeded:
            raise
        except neutral.NeutralError as error:
            return self.submitter.failed(wrapped(error, f"{error} [in the arguments of {form.options.name}]"))
        except Exception as error:
            raise_if_from_handler(error)
            values = tuple(column[0] if len(column) == 1 else column for column in lists)
            shown = dict(zip(names, values[count:], strict=True))
            method: Any = form
            return self.submitter.failed(not_serializable(self.engine, error, method, values[:count], shown))
        call: BatchedFuture[Any] = BatchedFuture(self.engine, self, form, part, _monotonic())
        is_alone = type(part) is Packed
        call.group = object() if is_alone else (form.batch_key, count, names, part.settings_key())
        call.size = part.size
        call.batch, call.rows, call.is_bulk = None, len(lists[0]), is_bulk
        if has_lists:
            call.has_lists = True
        return self._add(call, part.size, part.dependencies if is_alone else (), late)

    def _fill(self, call: Call) -> None:
        """The inputs of a parked call have ended. This runs code of the user, so no step can do it."""
        given, late = call.arguments, call.late
        if given is None or not late:
            return
        try:
            made = arguments.filled(self.engine, given, late, call.kind.function is None)
        except BaseException as error:
            raise_if_from_handler(error)
            if isinstance(error, KeyboardInterrupt):
                raise
            with self.lock:
                self._end_unsent(call, error)
            return
        if type(made) is not type(given):
            call.group = object()
        call.arguments = made
        call.size = made.size
        call.late = ()
        self.unparked.append(call)

    def fill_calls(self) -> None:
        """Let the calls in `unfilled` wait for a member."""
        while self.unfilled:
            self._fill(self.unfilled.popleft())
        self.step()

    def _check(self, is_bulk: bool) -> None:
        """Raise the reason why no call can be added, or wait until the client's limits allow one."""
        ledger, waiting = self.ledger, self.queue.waiting
        if ledger.refusal is None and (waiting or self.parked):
            if len(waiting) >= self.queue.max_waiting and not is_bulk and self._is_full():
                # Encoding the arguments would be most of the cost of a refusal.
                self._refuse_if_full(None)
            is_many = len(waiting) + len(self.parked) >= ledger.credit.most[0]
            if (is_many or self._bytes >= self._bytes_allowed) and not self._has_room():
                self.engine.wait_for(Condition(lambda: ledger.refusal is not None or self._has_room()), None)
        if ledger.refusal is not None:
            raise self.submitter.refusal()

    def _is_full(self) -> bool:
        return 0 < self.queue.max_waiting <= self.queue.waiting.limited()

    def _has_room(self) -> bool:
        tasks, size = self.ledger.credit.most
        waiting, parked = self.queue.waiting, self.parked
        try:
            first = next(iter(waiting.front(1) or parked), None)
        except RuntimeError:
            # Another thread has changed it at this moment.
            return True
        self._bytes_allowed = (self._bytes if first is None else first.offset) + size
        return len(waiting) + len(parked) < tasks and self._bytes < self._bytes_allowed

    def _add(
        self, call: Call, size: int, dependencies: Sequence[int], late: Sequence[ProvisionalFuture[Any]]
    ) -> Future[Any]:
        form, queue = call.kind, self.queue
        call.offset = self._bytes
        self._bytes += size
        if form.limits or hooks or dependencies or self.engine.blocked or "ps1" in _system:
            if 0 in dependencies:
                return self.submitter.failed(CancelledError("a future among its arguments was cancelled"))
            call.is_plain = False
            self._note_circumstances(call, dependencies)
        if late or dependencies:
            call.late = list(dict.fromkeys([*late, *provisional_inputs(dependencies)]))
            call.inputs = [*call.inputs, *call.late]
        try:
            if call.inputs and self._park(call):
                count = 1
            else:
                queue.add(call, call.arrived)
                count = len(queue.waiting)
            is_due = (count == 1 and not self.is_ahead) or (queue.due < math.inf and not self._is_deferred)
            if call.is_bulk or (count == _SERIES_CALLS and self._is_series()):
                queue.is_series = True
            if form.deadline is not None and call.arrived + form.deadline < self.expires_at:
                self.expires_at = call.arrived + form.deadline
                is_due = True
            if self.ledger.detached:
                self.fix(call)
            elif is_due or not count % _CALLS_PER_STEP:
                self._start(call)
            if count > queue.max_waiting and not call.is_bulk and queue.is_over_limit:
                self._refuse_if_full(call)
        except PoolFull:
            raise
        except BaseException as error:
            # The caller does not get the future.
            self.cancel(call, True)
            self.engine.cancelling.submit_interrupted(None, error)
            raise
        return call

    def _is_series(self) -> bool:
        """Whether nobody waits for the waiting calls. A service is promised a free actor for each."""
        calls = self.queue.waiting.front(_SERIES_CALLS)
        return not self.is_serving and not self._threads and all(call.waiter is None for call in calls)

    def _note_circumstances(self, call: Call, dependencies: Sequence[int]) -> None:
        """Keep what its task needs of this moment."""
        ledger = self.ledger
        set_limits(call, call.kind.limits)
        if hooks:
            from isthmus_bridge.tasks.hooks import envelope

            call.envelope = envelope(call.kind.options.name)
        if dependencies:
            call.inputs = other_inputs(self.engine, dependencies)
        if "ps1" in _system:
            ledger.cells.note(ledger.sequence)
            call.cell = ledger.cells.number
        if self.engine.blocked is not None:
            call.context = copy_context()
            call.parent = attempt = current_attempt()
            if attempt is not None and attempt not in self._parents:
                self._parents.add(attempt)
                task_end.add(attempt, partial(self._parent_ends, attempt))

    def _start(self, call: Call) -> None:
        """Let a free member take the call, or make sure that it learns of the next free one."""
        if call.kind.batch_size and self.is_active and (loop := running_loop()) is not None:
            # The coroutines that an earlier batch has woken are about to make their next calls.
            if not self._is_deferred:
                self._is_deferred = True
                loop.call_soon(self._step_deferred)  # type: ignore[attr-defined]
            return
        self.step(call)
        if call.flight is None and self.ledger.unanswered:
            # This thread has gone on to another call, so it does not wait for the answers to its last ones.
            thread = threading.get_ident()
            for line in self.ledger.unanswered.copy().values():
                flight = getattr(getattr(line, "call", None), "flight", None)
                if flight is not None and flight.sender == thread and not flight.is_claimed:
                    line.watch()

    def _step_deferred(self) -> None:
        self._is_deferred = False
        self.step()

    def _refuse_if_full(self, call: Call | None) -> None:
        """Raise `PoolFull` if there is no room for another call, or for this one that was just added."""
        queue = self.queue
        if self._is_nested():
            return
        self.catch_up()
        with self.lock:
            if call is None:
                is_full = self._is_full()
            elif is_full := queue.is_over_limit and call in queue.waiting:
                queue.waiting.discard(call)
        if self._is_due:
            self.step()
        if is_full:
            member: Any = queue.members[0]
            words = (
                f"no actor of the pool of {member.target.about.type} is free, and max_waiting "
                f"({queue.max_waiting}) calls are waiting. The call was not made: try again later"
            )
            raise PoolFull("; ".join([words, *problems(queue.members)]))

    def _park(self, call: Call) -> bool:
        """Let the call wait outside the queue for its inputs. Returns false if all have ended."""
        with outcome_lock:
            inputs = [future for future in call.inputs if not future.done()]
            is_parked = bool(inputs or call.late)
            if is_parked:
                self.parked[call] = None
                _Inputs(self, call, inputs)
        if is_parked and not inputs:
            self._fill(call)
        return is_parked

    def _parent_ends(self, attempt: Attempt, how: task_end.How) -> None:
        """Like its other tasks, the calls of a task are cancelled with it, or must reach the scheduler."""
        self._parents.discard(attempt)
        with self.lock:
            calls = [call for call in self.open_calls() if call.parent == attempt]
        if how == "stopped":
            for call in calls:
                self.cancel(call, True)
        elif calls:
            self.force(calls)
            for call in calls:
                if not call.kind.batch_size:
                    self.fix(call)
            ledger, last = self.ledger, self.ledger.sequence
            self.engine.wait_for(Condition(lambda: ledger.has_accepted(last) or ledger.has_failed), None)
        self.step()

    def drain(self) -> None:
        """Stop the streams, because they end only if they are read, and wait for the calls made so far."""
        with self.lock:
            calls = list(self.open_calls())
        self.step()
        streams = {id(call) for call in calls if call.kind.is_stream}
        for feed in list(self.engine.feeds):
            if isinstance(feed, Reader) and id(feed.task) in streams:
                feed.stop(RuntimeError("the pool was closed before the stream had ended: read it before"))
        for call in reversed(calls):
            self.engine.wait_for(call, None)

    def flush(self) -> None:
        """See `lead.Tended`. The calls of a pool with `serving` keep their places."""
        if not self.is_serving:
            super().flush()

    def put(self, value: object) -> Future[Any]:
        """See `futures.Pool`."""
        return put(self.submitter, value, DEFAULTS, late=True)

    def problems(self) -> list[str]:
        """See `futures.Pool`."""
        return problems(self.queue.members)

    # Waiting.

    def wait(self, call: Call, timeout: float | None) -> bool:
        """See `futures.Pool`."""
        engine = self.engine
        self._threads += 1
        try:
            if (late := call.late) and threading.current_thread() is engine.lead.thread:
                # A callback waits, in the thread that would fill the call.
                engine.wait_for(Condition(lambda: all(one.done() for one in (*late, *call.inputs))), timeout)
                self.fill_calls()
            if call.flight is None or call.flight.task is not call or not call.sequence:
                timeout = self._wait_briefly(call, timeout)
            if (flight := call.flight) is not None:
                flight.is_claimed = True
                if flight.task is not call and (line := self.ledger.unanswered.get(call.sequence)):
                    line.watch()
            return engine.wait_for(call, timeout)
        except KeyboardInterrupt:
            self._wait_interrupted(call)
            raise
        finally:
            self._threads -= 1
            # Otherwise the next call or the link's driver takes this step.
            if self.queue.waiting or call.waiter is not None or call.holds_much():
                self.step()

    def _wait_briefly(self, call: Call, timeout: float | None) -> float | None:
        """Wait until the call has a task, or has ended with its batch. Returns the rest of the timeout.

        This leaves the link to other threads, which are known to wait too.
        """
        if self.lock._is_owned():
            raise RuntimeError(
                "a signal handler cannot wait for a call here: it interrupted an operation of the pool. Set "
                "a flag in the handler, and wait later"
            )
        if self._is_deferred:
            self.step(call)
        began = now = _monotonic()
        end = began + min(
            client_limits.FOLLOW_SECONDS, client_limits.FOLLOW_SECONDS if timeout is None else timeout
        )
        may_sleep = call.waiter is None and threading.current_thread() is not self.engine.lead.thread
        while now < end and not call.done():
            task = self._task_of(call)
            if task is call:
                break
            if task is not None and (flight := task.flight) and not flight.has_reader:
                flight.is_claimed = flight.has_reader = True
                if not self.engine.wait_for(task, end - now):
                    break
                self.step()
                if call.flight is flight and not call.done() and self._threads < 2:
                    break
            elif not may_sleep or self._threads < 2 or stop_of_thread.get() is not None:
                break
            else:
                call.waiter = sleeper = Sleeper()
                try:
                    if self._task_of(call) is task and not call.done():
                        sleeper.sleep(end - now)
                finally:
                    call.waiter = None
            now = _monotonic()
        return None if timeout is None else max(0.0, timeout - (_monotonic() - began))

    def _wait_interrupted(self, call: Call) -> None:
        if is_interactive():
            self.cancel(call, True)
        elif not self._is_nested():
            # The end of a script cancels the tasks that it was waiting for.
            self.force([call])
        self.engine.cancel_interrupted([call.sequence])

    def awaiter(self, call: Call) -> Any:
        """See `futures.Pool`."""
        loop = running_loop()
        if call.waiter is not None or loop is None or self.engine.blocked is not None:
            return None
        reader = self._readers.get(loop)
        if reader is None:
            for closed in [other for other in self._readers.copy() if other.is_closed()]:
                self._readers.pop(closed, None)
            reader = LoopReader(loop, self.sender.calls.answers.take_from, self.step)
            self._readers[loop] = reader
        call.waiter = waiter = Awaiter(reader)
        if call.done():
            call.waiter = None
            return None
        if (line := self.ledger.unanswered.get(call.sequence)) is not None:
            if not waiter.sent(line):
                line.watch()
            elif (flight := call.flight) is not None:
                flight.is_claimed = True
        return waiter.woken

    def became_idle(self) -> None:
        """See `Dispatcher`."""
        readers, self._readers = self._readers, {}
        for reader in readers.values():
            reader.close()


def _are_small(args: tuple[Any, ...]) -> bool:
    """Whether they are plain values and short bytes. Long bytes are sent without a copy."""
    for value in args:
        kind = type(value)
        if kind not in _PLAIN_OR_BYTES or (kind is bytes and len(value) >= client_limits.INLINE_BYTES_MAX):
            return False
    return True


class _Inputs:
    """A waiter like those of `concurrent.futures`. A callback would fetch large values."""

    #: A future inside a task looks at this.
    event = None

    def __init__(self, front: Front, call: Call, inputs: Sequence[Any]) -> None:
        self._front: Front | None = front
        self._call, self._left = call, set(map(id, inputs))
        self._waiters: list[Any]
        for future in inputs:
            future._waiters.append(self)

    def add_result(self, future: Any) -> None:
        """Called under `outcome_lock` by the thread that ends an input."""
        self._left.discard(id(future))
        front = self._front
        if not self._left and front is not None:
            (front.unfilled if self._call.late else front.unparked).append(self._call)
            front.engine.later(front.fill_calls)
            self._front = None
            del self._call

    add_exception = add_cancelled = add_result
