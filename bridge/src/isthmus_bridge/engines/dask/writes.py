"""Runs the functions of Dask that count on sharing a lock or a target with the other tasks."""

from __future__ import annotations

import contextlib
from contextvars import ContextVar
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Literal

from isthmus_bridge.base import client_features
from isthmus_bridge.runtime import engine_calls

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["Exclusion", "call", "lock_of_dask", "store"]

Exclusion = Literal["isthmus", "dask", "order"]
"""What keeps writers apart: a lock of one of the two schedulers, or dependencies in their graph."""

#: Stores of Zarr 2 and 3, and a file system of fsspec. A copy of a zip file has an index of its own.
_OF_ONE_PROCESS: Final = frozenset({"MemoryStore", "MemoryFileSystem", "ZipStore", "dict"})
#: The attributes in which stores and file systems keep the one that they wrap.
_WRAPPED: Final = ("_store", "_mutable_mapping", "fs", "sync_fs")

_is_task_of_dask: Final = ContextVar("isthmus_task_of_dask", default=False)


def lock_of_dask(name: str) -> Any:
    """The lock of Dask's scheduler if this thread writes for a graph that it runs, or else None."""
    return import_module("distributed").Lock(name) if _is_task_of_dask.get() else None


def call(how: Exclusion, lock: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call the function under `lock`, which is a name, a lock of Isthmus, or None."""
    token = _is_task_of_dask.set(how == "dask" and _is_on_dask())
    try:
        with _named(how, lock) if isinstance(lock, str) else lock or contextlib.nullcontext():
            return function(*args, **kwargs)
    finally:
        _is_task_of_dask.reset(token)


def store(how: Exclusion, lock: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Like `call`, for a chunk of `dask.array.store`, whose arguments begin with the chunk and the target.

    Each task has a copy of the target, so it has to be one whose writes are known to leave the process.
    """
    target = args[1]
    module = type(target).__module__
    if module.startswith("zarr.") and _is_of_one_process(target.store):
        # `distributed` has this type of error.
        raise RuntimeError(
            "cannot store into a Zarr array in memory or in an open zip file, because each task gets a copy "
            'of it. Store into a folder or at a URL, or use scheduler="threads"'
        )
    is_mapped = _is_mapped(target)
    is_declared = getattr(target, "isthmus_shared", None) is True
    if not (is_mapped or is_declared or module.startswith(("xarray.backends.", "zarr."))):
        raise ValueError(
            f"dask.array.store cannot fill this {type(target).__name__} in the memory of your program, "
            "because each task gets a copy of it. Write target[...] = source.compute(), store into a Zarr "
            'folder, or pass scheduler="threads". If the target writes to a file or a server, give it the '
            "attribute isthmus_shared = True"
        )
    # The parts of a mapped file can be written at the same time.
    return call(how, None if is_mapped and isinstance(lock, str) else lock, function, *args, **kwargs)


def _is_mapped(value: Any) -> bool:
    """Whether it is an array whose writes reach a file."""
    numpy = import_module("numpy")
    while isinstance(value, numpy.ndarray) or type(value).__name__ == "DummyArray":
        if isinstance(value, numpy.memmap) and value.mode in {"r+", "w+"}:
            return True
        value = value.base
    return False


def _is_of_one_process(place: object) -> bool:
    if any(kind.__name__ in _OF_ONE_PROCESS for kind in type(place).__mro__):
        return True
    fields = getattr(place, "__dict__", {})
    return any(_is_of_one_process(fields[name]) for name in _WRAPPED if name in fields)


def _is_on_dask() -> bool:
    """If Dask is away, a whole graph runs in one thread of another backend."""
    try:
        import_module("distributed").get_worker()
    except (ImportError, ValueError):
        return False
    return True


@contextlib.contextmanager
def _named(how: Exclusion, name: str) -> Iterator[None]:
    with contextlib.ExitStack() as held:
        if how == "isthmus":
            try:
                engine_calls.require_native("a lock of the cluster")
                held.enter_context(client_features.load().writers_lock(name))
            except Exception as error:
                raise RuntimeError(
                    f"this task cannot take the lock that keeps Dask's writers apart: {error}. Pass "
                    "lock=False if the parts may be written at the same time"
                ) from error
        elif (lock := lock_of_dask(name)) is not None:
            held.enter_context(lock)
        yield
