"""Finds objects that would run code if a job gave up its process, and so dropped them.

Such an object has `__del__` or a weak reference with a callback, or is a generator that is paused inside a
handler. No frame shows all that it holds, such as the iterator of its loop. So every such object of the
process counts as the job's, unless an imported module keeps it. So does what `resources` finds open.
"""

from __future__ import annotations

import contextvars
import gc
import re
import sys
import weakref
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, compress, starmap
from types import CoroutineType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any, Final

from . import cleanup, resources

#: The callbacks of these modules only tidy their own tables, or end idle threads.
_TIDYING: Final = ("weakref", weakref.WeakSet.__module__, "threading", "logging", "concurrent.futures.thread")
_TARGET: Final = re.compile(r" to (?!NoneType ).* at (0x[0-9a-f]+)>$")
#: Modules can reach these, but what they hold belongs to a running job.
_OF_JOBS: Final = (CoroutineType, contextvars.Context)

#: The ids of the objects through which modules kept such objects at the last search. They are only hints.
_paths: set[int] = set()
#: As arguments of `gc.get_objects`, the generations that have all new objects until the last of them is
#: collected. Python 3.14.0 has only one.
_YOUNG: Final = [(0,)] if sys.version_info >= (3, 14) else [(0,), (1,)]
_ALL: Final[list[tuple[int, ...]]] = [()]


class _LastLook:
    """A look at all objects takes milliseconds, so most jobs look only at those that are newer."""

    #: The number of collections that had emptied the young generations before it, and the ids that it found.
    seen: tuple[int, set[int]] = (-1, set())


def find(of_jobs: type, loop: Any = None) -> str | None:
    """Describes an object that a job may hold. What an instance of `of_jobs` holds also belongs to a job."""
    try:
        opened = _opened(cleanup.values_of_job(loop))
        collections, known = _LastLook.seen
        recent = known.union(_finalized(_YOUNG), opened)
        if collections == _collections() and not _unkept(recent, _paths, of_jobs)[0]:
            return None
        if not _unkept(set(_look() | opened), _paths, of_jobs)[0]:
            return None
        # Earlier tasks leave garbage.
        gc.collect()
        found = _look() | opened
        held, paths = _unkept(set(found), None, of_jobs)
    except Exception as error:
        # A metaclass can make its classes unhashable, or raise anything.
        return f"an object that cannot be inspected ({error!r})"
    _paths.clear()
    _paths.update(paths)
    return next((description for number, description in found.items() if number in held), None)


def _collections() -> int:
    return sum(generation["collections"] for generation in gc.get_stats()[len(_YOUNG) - 1 :])


def _look() -> dict[int, str]:
    """The ids and descriptions of all objects that run code when they are dropped."""
    collections = _collections()
    found = _finalized(_ALL)
    _LastLook.seen = collections, set(found)
    return {number: description for number, description in found.items() if description}


def _unkept(wanted: set[int], within: set[int] | None, of_jobs: type) -> tuple[set[int], set[int]]:
    """The ids in `wanted` that no module reaches through objects `within`, and the paths to the rest."""
    skipped = {*_OF_JOBS, of_jobs}
    parents = {id(sys.modules): 0}
    paths: set[int] = set()
    reached: list[object] = [sys.modules]
    for parent in reached:
        if not wanted:
            break
        children = _children(parent)
        if within is not None:
            children = list(compress(children, map(within.__contains__, map(id, children))))
        for child in children:
            number = id(child)
            # The collector tracks neither some compiled objects, nor a dictionary or tuple of only those.
            if number in parents or not (gc.is_tracked(child) or number in wanted or _is_container(child)):
                continue
            parents[number] = id(parent)
            if type(child) not in skipped:
                reached.append(child)
            if number in wanted:
                wanted.remove(number)
                while number:
                    paths.add(number)
                    number = parents[number]
    return wanted, paths


def _is_container(one: object) -> bool:
    return type(one) is dict or type(one) is tuple


def _children(parent: object) -> list[Any]:
    # In Python 3.12, the referents of the module `_asyncio` include freed objects, which corrupts its memory.
    if issubclass(type(parent), ModuleType):
        return [object.__getattribute__(parent, "__dict__")]
    return gc.get_referents(parent)


def _finalized(generations: Sequence[tuple[int, ...]]) -> dict[int, str]:
    """Like `_look`, but also has the iterators that may yet enter a handler or open a file, undescribed."""
    found: dict[int, str] = {}
    instances = instances_of(
        lambda kind: _may_finalize(kind) or _is_iterator(kind) or resources.is_manager(kind), generations
    )
    # Other threads stay in `with` for good, as those of Sentry do. If the frame that has a manager is the
    # job's, either `cleanup` finds the block, or `resources` finds the variable.
    in_blocks = {id(resources.generator_of(one)) for one in instances if _is_only_in_frames(one, instances)}
    instances = [one for one in instances if id(one) not in in_blocks]
    for one in instances:
        kind = type(one)
        if issubclass(kind, weakref.ref):
            if _does_work(one.__callback__) and (target := weakref.ref.__call__(one)) is not None:
                found[id(target)] = _instance(target)
        elif kind in weakref.ProxyTypes:
            # A proxy passes on all attributes. Only its text says where its target is, and only the collector
            # knows its callback.
            if any(map(_does_work, gc.get_referents(one))) and (match := _TARGET.search(repr(one))):
                found[int(match[1], 16)] = "the target of a weakref.proxy with a callback"
        elif kind in cleanup.FRAMES:
            frame = getattr(one, cleanup.FRAMES[kind])
            if frame is not None and not cleanup.is_machinery(frame.f_globals.get("__name__")):
                place = f"the generator at {frame.f_code.co_filename}:{frame.f_lineno}"
                found[id(one)] = found.get(id(one)) or (place if cleanup.has_cleanup(frame) else "")
        elif _may_finalize(kind):
            found[id(one)] = _instance(one)
        elif isinstance(getattr(kind, "__next__", None), FunctionType):
            found.setdefault(id(one), "")
    # No variable shows the iterator of a loop, such as a cursor or a generator with a connection.
    return found | _opened([one for one in instances if _is_iterator(type(one))])


def _is_only_in_frames(manager: object, listing: list[Any]) -> bool:
    """Whether this is an entered manager that no object holds, apart from `listing` and its bound methods."""
    if not (resources.is_manager(type(manager)) and resources.is_entered(manager)):
        return False
    holders = [one for one in gc.get_referrers(manager) if one is not listing and type(one) is not FrameType]
    if any(type(one) is not MethodType for one in holders):
        return False
    # With `*holders`, Python 3.13 would find the tuple of the arguments.
    outer = [one for method in holders for one in gc.get_referrers(method)]
    return all(one is holders or type(one) is FrameType for one in outer)


def _opened(holders: list[object]) -> dict[int, str]:
    return {id(one): _instance(one) for one in resources.opened(holders)}


def _is_iterator(kind: type) -> bool:
    return kind not in weakref.ProxyTypes and (hasattr(kind, "__next__") or hasattr(kind, "__anext__"))


def instances_of(is_chosen: Callable[[type], bool], generations: Sequence[tuple[int, ...]]) -> list[Any]:
    """No Python code runs while all objects are listed.

    Another thread could run otherwise, and CPython fails to build a tuple that such a list refers to.
    """
    present = set(map(type, chain.from_iterable(starmap(gc.get_objects, generations))))
    chosen = set(filter(is_chosen, present))
    heap: list[Any] = []
    filling: Iterator[Any] = filter(None, map(heap.extend, starmap(gc.get_objects, generations)))
    selecting = compress(heap, map(chosen.__contains__, map(type, heap)))
    clearing: Iterator[Any] = filter(None, starmap(heap.clear, [()]))
    return list(chain(filling, selecting, clearing))


def _may_finalize(kind: type) -> bool:
    if kind in cleanup.FRAMES or issubclass(kind, (weakref.ref, *weakref.ProxyTypes)):
        return True
    finalizer = getattr(kind, "__del__", None)
    if finalizer is None or cleanup.is_machinery(kind.__module__):
        return False
    # Files and sockets count only while they are open and the job has them, which `resources` finds out.
    package = str(kind.__module__).partition(".")[0]
    return isinstance(finalizer, FunctionType) or package not in sys.stdlib_module_names


def _does_work(callback: Any) -> bool:
    if callback is None:
        return False
    if isinstance(callback, weakref.finalize):
        detached = callback.peek()
        return detached is not None and not cleanup.is_machinery(getattr(detached[1], "__module__", None))
    module = getattr(callback, "__module__", "")
    # The caches of abstract classes have built-in callbacks without a module.
    return module is not None and module not in _TIDYING and not cleanup.is_machinery(module)


def _instance(one: object) -> str:
    return f"an instance of {type(one).__module__}.{type(one).__qualname__}"
