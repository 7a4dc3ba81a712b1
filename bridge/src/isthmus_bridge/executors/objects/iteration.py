"""The statement `for`, whose body runs in Swift.

The elements of a built-in collection or NumPy array are prefetched, until Swift makes another call that could
change the collection. Generators, cursors and files are never prefetched. If an object supports both `for`
and `async for`, the asynchronous form is used.
"""

from __future__ import annotations

import collections
import contextvars
import itertools
import sys
import threading
import traceback
from typing import TYPE_CHECKING, Any

from isthmus_bridge.executors.objects import awaiting, copies, scopes, table

if TYPE_CHECKING:
    from collections.abc import Callable

_IMMUTABLE = (tuple, range, str, bytes, frozenset)
_MUTABLE: tuple[type, ...] = (
    list,
    dict,
    set,
    collections.deque,
    type({}.keys()),
    type({}.values()),
    type({}.items()),
)


def iterate(iterable: Any) -> _Iteration | _AsyncIteration:
    """Begin a loop."""
    return _AsyncIteration(iterable) if hasattr(type(iterable), "__aiter__") else _Iteration(iterable)


def advance(iteration: _Iteration | _AsyncIteration) -> Any:
    """The next element, or `EXHAUSTED`."""
    return iteration.next(lambda elements: elements[0] if elements else table.EXHAUSTED)


def read(iteration: _Iteration | _AsyncIteration, taken: int, first: int, count: int) -> Any:
    """Keep up to `count` elements from the entry `first` on, after Swift has `taken` some of the last ones.

    Returns whether they stay right whatever Swift calls, and then the form and perhaps the value of each.
    """

    def reply(elements: list[Any], *, is_lasting: bool = True) -> list[Any]:
        is_alone = _is_alone()
        described: list[Any] = [is_lasting]
        for number, element in enumerate(elements, first):
            form = table.keep(number, element)
            has_copy = type(form) is list and copies.is_small(element, may_change=is_alone)
            described.append([form, element] if has_copy else [form])
        return described

    if isinstance(iteration, _Iteration) and (elements := iteration.look_ahead(taken, count)):
        return reply(elements, is_lasting=iteration.is_immutable)
    return iteration.next(reply)


def _is_alone() -> bool:
    """Whether only a call from Swift can change an object."""
    return threading.active_count() == 1 and not awaiting.has_work()


class _Iteration:
    """A second iterator reads ahead. The real one follows as far as Swift has come, and notices changes."""

    def __init__(self, iterable: Any) -> None:
        self._real = iter(iterable)
        self.is_immutable = type(iterable) in _IMMUTABLE
        is_array = type(iterable) is getattr(sys.modules.get("numpy"), "ndarray", None)
        self._ahead = iter(iterable) if self.is_immutable or is_array or type(iterable) in _MUTABLE else None
        self._lead = 0

    def look_ahead(self, taken: int, count: int) -> list[Any]:
        if self._ahead is None:
            return []
        collections.deque(itertools.islice(self._real, taken), 0)
        # A body that has called Python will do so again, and make all reading ahead useless.
        may_go_on = count > 1 and taken == self._lead and (self.is_immutable or _is_alone())
        elements = list(itertools.islice(self._ahead, count)) if may_go_on else []
        self._lead = len(elements)
        if not elements:
            self._ahead = None
        return elements

    def next(self, reply: Callable[[list[Any]], Any]) -> Any:
        return reply(list(itertools.islice(self._real, 1)))


class _AsyncIteration:
    """All steps run in one asyncio task, because a generator may yield inside a timeout or a task group."""

    def __init__(self, iterable: Any) -> None:
        self._iterator = aiter(iterable)
        self._variables = contextvars.copy_context()
        self._dropped: list[Any] = []
        self._runner = awaiting.new_runner()

    def next(self, reply: Callable[[list[Any]], Any]) -> awaiting.Await:
        job = awaiting.submit(self._step(reply), scopes.present(), self._variables, self._runner)
        awaiting.supervise(job, scopes.present())
        return awaiting.Await(job=job)

    async def _step(self, reply: Callable[[list[Any]], Any]) -> Any:
        # asyncio would close a dropped generator later, and in another task.
        hooks, dropped, loop = sys.get_asyncgen_hooks(), self._dropped, self._runner.loop

        def finalize(generator: Any) -> None:
            if dropped:
                loop.call_soon_threadsafe(loop.create_task, _close(generator))
            else:
                dropped.append(generator)

        try:
            try:
                sys.set_asyncgen_hooks(finalizer=finalize)
                step = anext(self._iterator)
            finally:
                sys.set_asyncgen_hooks(*hooks)
            return reply([await step])
        except StopAsyncIteration:
            return reply([])

    def __del__(self) -> None:
        if not hasattr(self, "_runner"):
            return
        del self._iterator
        for generator in self._dropped:
            job = awaiting.submit(_close(generator), scopes.ROOT, self._variables, self._runner)
            job.is_cleanup = True
            awaiting.cleanups.append(job)
        # A generator that others still refer to is closed when they drop it.
        self._dropped[:] = [None]
        self._runner.close()


async def _close(generator: Any) -> None:
    """Errors are printed, like those of any finalizer."""
    try:
        await generator.aclose()
    except Exception:
        traceback.print_exc()
