"""Awaitable forms of blocking calls that have many steps, or are rare: they run in another thread.

The threads are not those of the loop's executor. Calls that wait for an absent scheduler would fill that,
and the program could then neither resolve a name nor end.
"""

from __future__ import annotations

import concurrent.futures
import functools
import os
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar, copy_context
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, TypeVar

from . import limits

if TYPE_CHECKING:
    import asyncio

P = ParamSpec("P")
S = TypeVar("S")
T = TypeVar("T")


class Stop:
    """Tells a thread that the coroutine for which it waits was cancelled; see `CancellationCheck`."""

    #: Not None, which tells a wait that there is something to check.
    task = True
    is_asked = False

    def raise_if_cancelled(self) -> None:
        """Raise `CancelledError` once, because the thread may wait again while it cleans up."""
        if self.is_asked:
            import asyncio

            self.is_asked = False
            raise asyncio.CancelledError


#: Set in a thread that works for a coroutine.
stop_of_thread: ContextVar[Stop | None] = ContextVar("isthmus_stop", default=None)


class Threads:
    """A bounded number of threads. They end when they are idle, and do not keep the program alive."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._reset()

    def _reset(self) -> None:
        self._process = os.getpid()
        self._waiting: deque[Callable[[], None]] = deque()
        self._changed = threading.Condition()
        self._count = self._idle = 0

    def add(self, work: Callable[[], None]) -> None:
        """Run `work`, which must not raise an exception."""
        if self._process != os.getpid():
            self._reset()
        with self._changed:
            if len(self._waiting) >= self._idle and self._count < self._most:
                threading.Thread(target=self._serve, name="isthmus await", daemon=True).start()
                self._count += 1
            self._waiting.append(work)
            self._changed.notify()

    def _serve(self) -> None:
        while True:
            with self._changed:
                self._idle += 1
                self._changed.wait_for(lambda: self._waiting, limits.AWAIT_THREAD_IDLE_SECONDS)
                self._idle -= 1
                if not self._waiting:
                    self._count -= 1
                    return
                work = self._waiting.popleft()
            work()
            del work


def call_in_loop(loop: asyncio.AbstractEventLoop, action: Callable[[], object]) -> None:
    """Let a loop call `action`, unless it was closed. Can be called from any thread."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(action)


class ThreadedCall(Generic[T]):
    """A call in one of `threads`, or in a thread of its own. It has the context of its coroutine."""

    def __init__(self, call: Callable[[], T], threads: Threads | None = None) -> None:
        import asyncio

        self.future: concurrent.futures.Future[T] = concurrent.futures.Future()
        #: Unlike `asyncio.wrap_future`, waiting for this neither cancels the call nor changes its exception.
        self.ended = ended = asyncio.Event()
        self._stop = Stop()
        loop = asyncio.get_running_loop()
        self.future.add_done_callback(lambda _: call_in_loop(loop, ended.set))
        (threads or Threads(1)).add(functools.partial(copy_context().run, self._run, call))

    def _run(self, call: Callable[[], T]) -> None:
        if not self.future.set_running_or_notify_cancel():
            return
        stop_of_thread.set(self._stop)
        try:
            self.future.set_result(call())
        except BaseException as error:
            self.future.set_exception(error)

    def stop(self) -> None:
        """Do not begin the call, or interrupt its wait as Ctrl-C would."""
        self._stop.is_asked = True
        self.future.cancel()

    async def result(self, *, stops: bool = False) -> T:
        """The result. If this is cancelled, the call is made all the same, unless it `stops`."""
        import asyncio

        try:
            await self.ended.wait()
        except asyncio.CancelledError:
            if stops:
                self.stop()
            raise
        return self.future.result()


_for_requests = Threads(limits.AWAIT_THREADS_MAX)


async def request(call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Make a call that waits only for answers. If this is cancelled, it is made in full or not at all."""
    made = ThreadedCall(functools.partial(call, *args, **kwargs), _for_requests)
    try:
        return await made.result()
    finally:
        made.future.cancel()


async def leave_block(manager: Any, *exception: object) -> None:
    """The `__aexit__` for an `__exit__` that waits for tasks. They belong to the block, and end with it."""
    import asyncio

    try:
        await ThreadedCall(functools.partial(manager.__exit__, *exception)).result()
    except asyncio.CancelledError:
        await ThreadedCall(functools.partial(manager.__exit__, asyncio.CancelledError, None, None)).result()
        raise


def awaitable(
    method: Callable[Concatenate[S, P], T], *, waits_for_tasks: bool = False
) -> Callable[Concatenate[S, P], Coroutine[Any, Any, T]]:
    """The awaitable form of a method, as in `status_async = awaitable(status)`; see `request`.

    One that `waits_for_tasks` may take any time. It gets a thread of its own, and cancelling interrupts it.
    """
    name = method.__name__

    async def form(self: S, /, *args: P.args, **kwargs: P.kwargs) -> T:
        # A subclass may have replaced the method.
        call: Callable[[], T] = functools.partial(getattr(type(self), name), self, *args, **kwargs)
        return await (ThreadedCall(call).result(stops=True) if waits_for_tasks else request(call))

    named_after(method, form)
    return form


def named_after(method: Callable[..., object], form: Callable[..., object]) -> None:
    """Give an awaitable form the name and the parameters of its method."""
    functools.update_wrapper(form, method)
    form.__name__ += "_async"
    form.__qualname__ += "_async"
    form.__doc__ = f"Like `{method.__name__}`, without blocking the event loop."
