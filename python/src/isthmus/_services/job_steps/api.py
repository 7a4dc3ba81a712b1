"""The functions with which a job starts steps and sleeps."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine, Generator, Mapping
from concurrent.futures import Future
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final, NoReturn, TypeAlias, TypeVar, overload

from ..._base.durations import checked_seconds
from ..._session.threads.blocking import WaiterEvent
from ..._session.threads.subtasks import StepAttempt, current_attempt
from ..._session.threads.waiting import running_loop
from ...errors import ClusterError
from ..handle import check_name, microseconds
from ..job_calls import request
from ..job_definitions import refuse_withheld_parameters
from ..operations import Operation, run, run_async
from . import attempt
from .asked import Asked
from .requests import request_of

if TYPE_CHECKING:
    import typing_extensions
    from typing_extensions import Unpack

    from ...options import Options

    # Where the function does not tell a type, as for a lambda, mypy takes the default and pyright the bound.
    A = typing_extensions.TypeVar("A", bound=Any, default=Any)
    B = typing_extensions.TypeVar("B", bound=Any, default=Any)
    C = typing_extensions.TypeVar("C", bound=Any, default=Any)
    R = typing_extensions.TypeVar("R", default=Any)
    #: An argument of a step. `Awaitable` stands for `Step`, which is not covariant. A container may have
    #: steps anywhere, which no type can express.
    Given: TypeAlias = A | Awaitable[A] | list[Any] | tuple[Any, ...] | dict[Any, Any]

T = TypeVar("T")
_CONTAINERS = frozenset({list, tuple, dict})


#: Tells `wait` that a step has failed. Its own error is decoded only when the job reads it.
_FAILED: Final = Exception()


class Step(Future[T]):
    """A step of the running job, from `step`. A coroutine gets its value with `await`.

    `wait`, `as_completed` and their like in asyncio take steps. The job gets their outcomes one at a time,
    and in the same order whenever it runs again.
    """

    def __init__(self, job: attempt.JobAttempt, asked: Asked) -> None:
        super().__init__()
        self.set_running_or_notify_cancel()
        self._job = job
        self._asked = asked
        self._waiters = _Waiters(job, asked)
        #: Its name in the job.
        self.name: str = asked.name
        asked.callbacks.append(self._complete)

    def _complete(self) -> None:
        if self._asked.told is not None and self._asked.told["state"] == "succeeded":
            self.set_result(None)  # type: ignore[arg-type]
        else:
            self.set_exception(_FAILED)

    def result(self, timeout: None = None) -> T:  # type: ignore[override]
        """Wait for the step to end, and return its value or raise its exception.

        The job keeps its process meanwhile, and lends its slot. If the job is cancelled, this raises an
        exception that `except Exception` does not catch, and the job can then clean up in further steps.

        There is no timeout, because it could end otherwise in each attempt. Give the step a `timeout`.
        """
        _refuse_timeout(timeout)
        value: T = _value(self._job.outcome(self._asked))
        return value

    def exception(self, timeout: None = None) -> BaseException | None:  # type: ignore[override]
        """Wait like `result`, and return the exception of the step, or None if it has succeeded."""
        _refuse_timeout(timeout)
        return self._job.outcome(self._asked)[1]

    async def result_async(self) -> T:
        """Like `result`, without blocking the event loop. If this is cancelled, the step goes on."""
        await self._job.awaiting.wait(self._asked)
        value: T = _value(self._job.read(self._asked))
        return value

    async def exception_async(self) -> BaseException | None:
        """Like `exception`, without blocking the event loop."""
        await self._job.awaiting.wait(self._asked)
        return self._job.read(self._asked)[1]

    def done(self) -> bool:
        """Whether the step has ended."""
        if not self._asked.is_handed:
            _want(self._job, self._asked)
            if running_loop() is None:
                self._job.wait_until(super().done, 0)
        return super().done()

    def add_done_callback(self, fn: Callable[[Any], object]) -> None:
        """Call `fn` with this step once the job has its outcome, which it gets while it waits for steps."""
        super().add_done_callback(fn)
        _want(self._job, self._asked)

    def remove_done_callback(self, fn: Callable[[Any], object]) -> None:
        """Undo `add_done_callback`, as `asyncio.wait` does."""
        self._done_callbacks: list[object] = [other for other in self._done_callbacks if other != fn]

    def __hash__(self) -> int:
        # A set of steps then has the same order in each attempt.
        return self._asked.number

    def __await__(self) -> Generator[Any, None, T]:
        return self.result_async().__await__()

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"the step {self.name!r} cannot be sent or returned here: use its result()")

    def __repr__(self) -> str:
        return f"<Step {self.name!r}>"


def _want(job: attempt.JobAttempt, asked: Asked) -> None:
    if not asked.is_handed:
        (job.order if running_loop() is None else job.awaiting).want(asked)


class _Waiters(list[Any]):
    """The waiters of a step, which `wait` and `as_completed` add and remove."""

    def __init__(self, job: attempt.JobAttempt, asked: Asked) -> None:
        self._job, self._asked = job, asked

    def append(self, waiter: Any) -> None:
        """Let the thread that is about to wait take the outcomes."""
        if not isinstance(waiter.event, _Event):
            waiter.event = _Event(self._job)
        super().append(waiter)
        _want(self._job, self._asked)


class _Event(WaiterEvent):
    def __init__(self, job: attempt.JobAttempt) -> None:
        assert job.calls.engine.blocked is not None
        super().__init__(job.calls.engine.blocked)
        self._job = job

    def set(self) -> None:
        """The wait may also be for futures of tasks."""
        super().set()
        self._job.wake()

    def wait(self, timeout: float | None = None) -> bool:
        """See `threading.Event`."""
        return self._job.wait_until(self.is_set, timeout)


def _refuse_timeout(timeout: object) -> None:
    if timeout is not None:
        raise TypeError(
            "the wait for a step has no timeout, because it could end otherwise in each attempt. Give the "
            f"step its own, as in step(name, function, timeout={timeout!r}), and catch TaskTimeout"
        )


def _value(outcome: tuple[Any, BaseException | None]) -> Any:
    if outcome[1] is not None:
        raise outcome[1]
    return outcome[0]


if TYPE_CHECKING:

    @overload
    def step(
        name: str, fn: Callable[[], Coroutine[Any, Any, R]], /, **options: Unpack[Options]
    ) -> Step[R]: ...

    @overload
    def step(name: str, fn: Callable[[], R], /, **options: Unpack[Options]) -> Step[R]: ...

    @overload
    def step(
        name: str, fn: Callable[[A], Coroutine[Any, Any, R]], a: Given[A], /, **options: Unpack[Options]
    ) -> Step[R]: ...

    @overload
    def step(name: str, fn: Callable[[A], R], a: Given[A], /, **options: Unpack[Options]) -> Step[R]: ...

    @overload
    def step(
        name: str,
        fn: Callable[[A, B], Coroutine[Any, Any, R]],
        a: Given[A],
        b: Given[B],
        /,
        **options: Unpack[Options],
    ) -> Step[R]: ...

    @overload
    def step(
        name: str, fn: Callable[[A, B], R], a: Given[A], b: Given[B], /, **options: Unpack[Options]
    ) -> Step[R]: ...

    @overload
    def step(
        name: str,
        fn: Callable[[A, B, C], Coroutine[Any, Any, R]],
        a: Given[A],
        b: Given[B],
        c: Given[C],
        /,
        **options: Unpack[Options],
    ) -> Step[R]: ...

    @overload
    def step(
        name: str,
        fn: Callable[[A, B, C], R],
        a: Given[A],
        b: Given[B],
        c: Given[C],
        /,
        **options: Unpack[Options],
    ) -> Step[R]: ...

    @overload
    def step(
        name: str, fn: Callable[..., Coroutine[Any, Any, R]], a: Any, b: Any, c: Any, d: Any, /, *args: Any,
        **options: Unpack[Options],
    ) -> Step[R]: ...  # fmt: skip

    @overload
    def step(
        name: str, fn: Callable[..., R], a: Any, b: Any, c: Any, d: Any, /, *args: Any,
        **options: Unpack[Options],
    ) -> Step[R]: ...  # fmt: skip

    @overload
    def step(
        name: str,
        fn: Callable[..., Coroutine[Any, Any, R]],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[Options],
    ) -> Step[R]: ...

    @overload
    def step(
        name: str,
        fn: Callable[..., R],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[Options],
    ) -> Step[R]: ...


def step(
    name: str,
    fn: Callable[..., Any],
    /,
    *args: Any,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Step[Any]:
    """Start `fn(*args, **kwargs)` as a step of the running job, and return without waiting for it.

    When the job runs again, a step that has ended gives its recorded value or error, and one that still runs
    is joined. A job that returns waits for its steps, and fails if it has not read the error of one. Only the
    job's own thread starts steps, but any thread may wait for them.

    A Python step for which the job waits at once may run in the job's own process, with its own copies of the
    arguments and the result. Any option but `name` and those for retries gives it a task of its own.

    Args:
        name: unique in the job, with at most 255 bytes. A job with a name twice fails with `StepMismatch`,
            and so does one whose function or arguments for a name are no longer equal to the recorded ones.
            The options and the code of a function may change, except the code of a lambda. What a local
            function captures counts as its arguments. A class can define `__isthmus_key__()` to say what is
            compared.
        fn: a Python callable, `swift(name)` or a command.
        args: a `Step` among them, also in a list, tuple or dict, is awaited, and stands for its value.
        kwargs: the keyword arguments of `fn`.
        task_options: any of `Client.options`. A `deadline` counts from when the job first asks for the step.
            An option that is also an open parameter of `fn` is a `TypeError`.
    """
    check_name("a step", name)
    job = attempt.running("step")
    call = _with_values(args, set()), _with_values(dict(kwargs or {}), set())
    made = request_of(job.calls.engine, fn, *call, {**task_options})
    refuse_withheld_parameters("step", fn, call, task_options)
    return Step(job, job.start(name, made))


def _with_values(value: Any, around: set[int]) -> Any:
    """Replace the steps in it. Anything without a step stays the same object."""
    kind = type(value)
    if kind is Step:
        return value.result()
    if kind not in _CONTAINERS or id(value) in around:
        return value
    items = value.values() if kind is dict else value
    kinds = set(map(type, items))
    if Step not in kinds and kinds.isdisjoint(_CONTAINERS):
        return value
    around.add(id(value))
    new = [_with_values(item, around) for item in items]
    if all(one is old for one, old in zip(new, items, strict=True)):
        # It stays among those that need no further look.
        return value
    around.remove(id(value))
    return dict(zip(value, new, strict=True)) if kind is dict else kind(new)


def sleep(name: str, duration: float | timedelta, /, *, keep_process: bool = False) -> None:
    """Let the running job sleep.

    A sleep is a step, so its name is unique in the job. It ends `duration` seconds after the job has first
    reached it, whatever later attempts ask for, or when `Job.run_now` is called. A negative duration is zero.
    A coroutine has to use `sleep_async`.

    A sleep of more than 5 seconds is a planned crash: once none of the job's steps runs, its process ends,
    with all threads, and no `finally`, `with` or finalizer runs. The job later runs again from its beginning.
    Jobs that share a process leave it when all of them are in such a sleep.

    Args:
        name: unique in the job.
        duration: in seconds, or a `timedelta`.
        keep_process: whether the job stays in its process. It also does if it has `idempotent=False`, holds a
            lock of the cluster or a message, or has an unfinished nested task.
    """
    if sys._getframe(1).f_code.co_flags & (inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR):
        raise TypeError("sleep() would block the event loop: write `await isthmus.sleep_async(...)`")
    job, asked = _begin_sleep(name, duration)
    with job.sleeps.awaiting(asked, None, keeps_process=keep_process):
        _value(job.outcome(asked))


async def sleep_async(name: str, duration: float | timedelta, /, *, keep_process: bool = False) -> None:
    """Like `sleep`, without blocking the event loop.

    The job gives up its process only if its function waits for nothing but long sleeps, directly or through
    tasks and `asyncio.gather`. Its other tasks and its timers end with the process.
    """
    job, asked = _begin_sleep(name, duration)
    await job.awaiting.wait(asked, keeps_process=keep_process)
    _value(job.read(asked))


def _begin_sleep(name: str, duration: object) -> tuple[attempt.JobAttempt, Asked]:
    check_name("a sleep", name)
    # A duration that is computed from a time is negative when the job runs again after that time.
    length = microseconds("duration", max(checked_seconds("duration", duration), 0))
    job = attempt.running("sleep")
    return job, job.start(name, length)


def step_id(name: str | None = None, /) -> str:
    """The id of a step, which a payment service can take as its idempotency key. It has 32 hex digits.

    It is the same in all attempts and after `Job.retry`, unless the job begins anew.

    Args:
        name: in a step, leave it out to get the step's own id. In a job, give the name of a step that it has
            or will have, and pass the id as an argument. Only that works for a step on Ray, Dask or Celery.
    """
    return run(_ask_id(name))


async def step_id_async(name: str | None = None, /) -> str:
    """Like `step_id`, without blocking the event loop."""
    return await run_async(_ask_id(name))


def _ask_id(name: str | None) -> Operation[str]:
    if name is not None:
        check_name("a step", name)
    job = attempt.running("step_id")
    here = current_attempt()
    found: str | None = None
    if not isinstance(here, StepAttempt):
        found = yield from request(job.calls, "step_id", job.task, name=name)
    elif name is None:
        found = yield from request(job.calls, "step_id", job.task, name=here.name)
    if found is None:
        raise ClusterError("step_id() works only in a step, and step_id(name) only in a job")
    return found
