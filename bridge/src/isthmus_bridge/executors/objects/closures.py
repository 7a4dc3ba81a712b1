"""Calls Swift closures.

An executor can only speak to a client by ending a task. So a callback ends the running task with a question,
and the calling thread then runs the interpreter's tasks until one brings the answer. The call goes on as that
task. What the closure does with handles thus runs in the thread that has called it, as it would in Python.
Calls of other Swift tasks are put off meanwhile; see `holds`.

Any Python thread may call a closure, one thread at a time. The closure runs in the Swift task of whichever
call is in progress. If there is none, it starts within about 0.3 s, the interval at which the client polls,
and its error may come back as a `SwiftError`. SQLAlchemy's greenlets call closures one after another. If
another library's greenlets leave their closures out of order, the process ends with an error.

As a class attribute, a closure is bound like a function, also by `classmethod`, `property` and
`partialmethod`; `staticmethod` keeps `self` from a variadic one. Once the interpreter has begun to end,
calling a closure raises `RuntimeError`, even in a thread or an exit handler.
"""

from __future__ import annotations

import inspect
import itertools
import os
import sys
import threading
import types
import weakref
from typing import TYPE_CHECKING, Any, NamedTuple

import _isthmus
from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.executors import main_loop, work
from isthmus_bridge.executors.objects import awaiting, holds, running_loop, scopes, table, thrown
from isthmus_bridge.executors.objects.limits import GREENLET_POLL_SECONDS, STACK_RESERVE
from isthmus_bridge.executors.state import RestoreError
from isthmus_bridge.runtime import finalization, output
from isthmus_bridge.tasks import calls, endings
from isthmus_bridge.values import neutral

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_numbers = itertools.count(1)
_PROCESS = os.getpid()


class Answer(NamedTuple):
    """How a closure has ended."""

    how: str
    """`returned`, `threw`, or `abandoned` if Swift no longer waits for the call."""
    parts: Callable[[], Sequence[Any]]


class _Call:
    """A call from Swift that has not ended."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.is_open = True
        self.is_abandoned = False
        self.thread = threading.current_thread()
        self.waiting: _Callback | None = None


class _Callback:
    """A call of a closure that has not ended."""

    def __init__(self) -> None:
        self.number = next(_numbers)
        self.thread = threading.current_thread()
        self.greenlet: Any = sys.modules["greenlet"].getcurrent() if "greenlet" in sys.modules else None
        self.call: _Call | None = None
        self.hold: table.Hold | None = None

    def end_hold(self) -> None:
        """Let the calls of other Swift tasks in again."""
        holds.end(self.hold)
        if scope := scopes.opened.get(-self.number):
            scope.close()


class _Stack:
    """The calls that have not ended. All but the last wait for a closure."""

    def __init__(self) -> None:
        self.is_used = False
        """Until the first closure arrives, calls save the time to enter themselves."""
        self._calls: list[_Call] = []
        self._queued: set[_Callback] = set()
        self._changed = threading.Condition()
        self._is_over = False

    def end(self) -> None:
        """The process ends, so no call will come on which a thread could reach Swift."""
        with self._changed:
            self._is_over = True
            self._changed.notify_all()

    def is_in_other_greenlet(self, callback: _Callback) -> bool:
        """Whether a closure was called by a sibling of this greenlet, which could go on before this one."""
        own = callback.greenlet
        others = [call.waiting.greenlet for call in self._calls if call.waiting] if own else []
        return any(one and one is not own and one.parent and one.parent is own.parent for one in others)

    def run(self, number: int, perform: Callable[[], Any]) -> Any:
        """Make a call, during which any thread may call closures."""
        self.is_used = True
        call = _Call(number)
        try:
            try:
                with self._changed:
                    self._calls.append(call)
                    self._changed.notify_all()
                return perform()
            except TaskCancelled:
                # Nobody has cancelled the task that says so, and the scheduler would count it as lost.
                if not call.is_abandoned:
                    raise
                return None
            finally:
                self._leave(call)
        finally:
            # A request to stop may have interrupted the first try.
            if call in self._calls:
                self._leave(call)

    def _leave(self, call: _Call) -> None:
        stop = None
        with self._changed:
            call.is_open = False
            while call.waiting is not None:
                if call.waiting.thread is threading.current_thread():
                    # It could never go on, and Swift would take this result for that of another call.
                    os.write(2, b"a call has ended while one of its greenlets waits for a Swift closure\n")
                    os._exit(1)
                try:
                    self._changed.wait()
                except TaskCancelled as error:
                    stop = error
            if call in self._calls:
                self._calls.remove(call)
        if stop is not None:
            raise stop

    def deliver(self, number: int, answer: Answer) -> Any:
        """Return the answer if its call can go on, and otherwise the reply to Swift."""
        if any(call.number == number for call in self._calls):
            return answer if self._calls[-1].number == number else table.LATER
        if answer.how != "abandoned":
            raise RuntimeError("the call was interrupted while it waited for a Swift closure")
        return None

    def serve_threads(self) -> bool:
        """Lend the running call to the threads that wait for one. Returns whether there were any."""
        with self._changed:
            queued = self._queued.copy() if len(self._calls) == 1 else set()
            self._changed.wait_for(lambda: queued.isdisjoint(self._queued) or self._calls[0].is_abandoned)
        return bool(queued)

    def suspend(self, callback: _Callback) -> _Call:
        """Take the running call for a callback. Waits until there is one."""
        with self._changed:
            self._queued.add(callback)
            while True:
                if self._is_over:
                    raise RuntimeError(
                        "a Swift closure cannot be called while its interpreter ends: wait for this thread "
                        "before you close the interpreter or the client"
                    )
                last = self._calls[-1] if self._calls else None
                if last is not None and last.is_open and last.waiting is None:
                    break
                if callback.thread is ((last.waiting or last).thread if last else threading.main_thread()):
                    raise RuntimeError("a Swift closure cannot be called between the calls of an interpreter")
                self._changed.wait()
            if last.is_abandoned:
                raise TaskCancelled
            callback.call, last.waiting = last, callback
            return last

    def resume(self, callback: _Callback) -> None:
        """Undo as much as `suspend` has done."""
        with self._changed:
            self._queued.discard(callback)
            if callback.call is not None and callback.call.waiting is callback:
                callback.call.waiting = None
            self._changed.notify_all()


stack = _Stack()
finalization.when_announced.append(stack.end)


class SwiftClosure:
    """A closure in a Swift program."""

    def __init__(self, number: int, parameters: int | None, names: Sequence[str]) -> None:
        self._number, self._parameters = number, parameters
        self.__name__ = self.__qualname__ = "swift_closure"
        if names and len(names) != parameters:
            raise TypeError(f"the Swift closure has {parameters} parameters, but the names {list(names)}")
        kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
        listed = [
            inspect.Parameter(one, kind) for one in names or map("arg{}".format, range(parameters or 0))
        ]
        self.__signature__ = (
            inspect.signature(self.__call__) if parameters is None else inspect.Signature(listed)
        )

    def __get__(self, instance: Any, _owner: type | None = None) -> Any:
        if instance is None or self._parameters == 0:
            return self
        return types.MethodType(self if self._parameters is None else self._with_self, instance)

    def _with_self(self, /, *args: Any, **kwargs: Any) -> Any:
        # One that has no parameter for `self` is a static method.
        return self(*args[len(args) - 1 == self._parameters :], **kwargs)

    def method(self, name: str) -> Callable[..., Any]:
        """A function for the body of a class."""

        def method(*args: Any, **kwargs: Any) -> Any:
            return self(*args, **kwargs)

        method.__name__ = method.__qualname__ = name
        vars(method)["__signature__"] = self.__signature__
        return method

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Run it there, and wait for its result."""
        if kwargs and self._parameters and kwargs.keys() <= self.__signature__.parameters.keys():
            args, kwargs = self.__signature__.bind(*args, **kwargs).args, {}
        if self._parameters is not None and (kwargs or len(args) != self._parameters):
            # Libraries recognise Python's words.
            unknown = [name for name in kwargs if name not in self.__signature__.parameters]
            got = f"an unexpected keyword argument {unknown[0]!r}" if unknown else f"{len(args)} arguments"
            raise TypeError(
                f"the Swift closure has {self._parameters} parameters, but got {got}: change it, or use "
                "withParameters or PythonFunction.variadic"
            )
        if os.getpid() != _PROCESS:
            raise RuntimeError("a Swift closure cannot be called in a child process: use threads")
        _check_depth()
        callback = _Callback()
        while stack.is_in_other_greenlet(callback) and _pause_greenlet():
            pass
        try:
            try:
                with running_loop.hidden(), awaiting.held():
                    answer = _ask(callback, self._number, [*args, *kwargs.values()], list(kwargs))
                # Before another thread can end this task, after which Swift releases the objects in it.
                parts = answer.parts()
                if answer.how == "threw":
                    raise thrown.exception(*parts)
                return parts[0]
            finally:
                # Before another thread can begin its closure.
                callback.end_hold()
                stack.resume(callback)
        finally:
            # A request to stop may have interrupted the first try.
            callback.end_hold()
            stack.resume(callback)

    def __deepcopy__(self, _memo: object = None) -> SwiftClosure:
        # As for a function. scikit-learn copies the parameters of an estimator.
        return self

    __copy__ = __deepcopy__

    def __reduce__(self) -> Any:
        raise TypeError("a Swift closure cannot leave the interpreter that it was passed to")


living: weakref.WeakValueDictionary[int, SwiftClosure] = weakref.WeakValueDictionary()
held: dict[int, SwiftClosure] = {}
"""Those that Swift still has. A library may refer to them only weakly."""


def function(number: int, parameters: int | None, names: Sequence[str] = ()) -> SwiftClosure:
    """The closure with this number. It is the same object each time that Swift passes it."""
    held[number] = living[number] = living.get(number) or SwiftClosure(number, parameters, names)
    return held[number]


def _pause_greenlet() -> bool:
    """Let the event loop run, if this is a greenlet of SQLAlchemy. Returns whether it is."""
    concurrency = sys.modules.get("sqlalchemy.util.concurrency")
    if concurrency is None or not concurrency.in_greenlet():
        return False
    concurrency.await_only(sys.modules["asyncio"].sleep(GREENLET_POLL_SECONDS))
    return True


def _check_depth(frames: int = STACK_RESERVE) -> None:
    """Raise `RecursionError` now if it could come later. Calls of C count too, so the frames do not tell."""
    if frames:
        _check_depth(frames - 1)


def _ask(callback: _Callback, closure: int, values: list[Any], names: list[str]) -> Answer:
    # A long call may see nothing but answers, and must not pile up the arguments of its callbacks.
    table.free()
    call = stack.suspend(callback)
    scope = scopes.ClosureScope(-callback.number)
    callback.hold = holds.begin(scope)
    numbers = [-next(_numbers) for _ in values]
    is_main, cancel = callback.thread is threading.main_thread(), coroutine.cancel
    try:
        forms = list(map(table.keep, numbers, values))
        parts = [callback.number, closure, numbers, forms, names, scope.number]
        question = neutral.pack([table.CALLBACK, parts])
        _finish(endings.of_value(neutral.Packed(question), None, calls.NEUTRAL))
    except BaseException:
        table.released.extend(numbers)
        raise
    try:
        if is_main:
            # A request to stop one of the following tasks is not meant for a coroutine that has called.
            coroutine.cancel = None
        answer = _serve()
    finally:
        if is_main:
            coroutine.cancel = cancel
    if answer.how == "abandoned":
        call.is_abandoned = True
        if answer.parts()[0] != callback.number:
            table.released.extend(numbers)
        raise TaskCancelled
    return answer


def _finish(ending: endings.Ending) -> None:
    output.flush()
    _isthmus.finish(*ending)


def _serve() -> Answer:
    """Run tasks until the answer comes. Whatever they raise must not reach the call that waits."""
    raised: BaseException | None = None
    while True:
        try:
            error, raised = raised, None
            if error is not None and _isthmus.running() is not None:
                _finish(endings.of_error(error))
            del error
            while True:
                if (answer := _serve_one()) is not None:
                    return answer
        except BaseException as caught:
            raised = caught


def _serve_one() -> Answer | None:
    item = _isthmus.next()
    if item is None:
        finalization.exit_here(finalization.SHUTDOWN)
    if item[0] not in {work.CALL, work.PLAIN_CALL}:
        try:
            main_loop.current[0].handle(*item)
        except RestoreError as request:
            finalization.exit_here(str(request))
        return None
    task, args, kwargs, codec = main_loop.current[0].load(item)
    value = task(*args, **kwargs)
    if type(value) is Answer:
        return value
    _finish(endings.of_value(value, task, codec))
    return None
