"""Refuses the write of `dask.array.store` that would only reach a task's own copy of the target.

A target of an unknown type gets a warning instead, unless its attribute `isthmus_shared` is `True`.
Drivers send this module as text, so it imports nothing of Isthmus.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import io
import pickle
import sys
import types
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

import cloudpickle

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["is_mapped", "store", "store_warning"]

#: Stores of Zarr 2 and 3, and a file system of fsspec. A copy of a zip file has an index of its own.
_OF_ONE_PROCESS: Final = frozenset({"MemoryStore", "MemoryFileSystem", "ZipStore", "dict"})
#: The attributes in which stores and file systems keep the one that they wrap.
_WRAPPED: Final = ("_store", "_mutable_mapping", "fs", "sync_fs")


def store(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """`store_warning` for a task of a driver."""
    return store_warning(_tell_driver, function, *args, **kwargs)


@functools.cache
def _tell_driver(words: str) -> None:
    # With this beginning, a client shows the line even if it does not forward output.
    sys.stderr.write(f"isthmus: this driver may lose data: {words}\n")


def store_warning(
    warn: Callable[[str], object], function: Callable[..., Any], /, *args: Any, **kwargs: Any
) -> Any:
    """Call Dask's function for a chunk, whose arguments begin with the chunk and the target."""
    target = args[1]
    if type(target).__module__.startswith("zarr.") and _is_of_one_process(target.store):
        # `distributed` has this type of error.
        raise RuntimeError(
            "cannot store into a Zarr array in memory or in an open zip file, because each task gets a copy "
            'of it. Store into a folder or at a URL, or use scheduler="threads"'
        )
    is_file = is_mapped(target) or type(target).__module__.startswith(("xarray.backends.", "zarr."))
    if is_file or getattr(target, "isthmus_shared", None) is True:
        return function(*args, **kwargs)
    numpy = import_module("numpy")
    if isinstance(target, numpy.ndarray):
        # A driver's tasks get the values of a mapped file, because they may run on other machines.
        what = "this memmap" if isinstance(target, numpy.memmap) else "an array"
        _report(warn if kwargs.get("return_stored") else None, what)
        return function(*args, **kwargs)
    what = f"this {type(target).__name__}"
    result, is_lost = _watched(function, args, kwargs)
    if is_lost:
        _report(warn if kwargs.get("return_stored") else None, what)
    else:
        # Nothing in this process can show that the data have left it: any module may keep them in a global.
        warn(
            f"dask.array.store writes to copies of {what} in other processes. If it keeps its data in "
            'memory, your program does not get them: pass scheduler="threads". If it writes to a file or a '
            "server, give it the attribute isthmus_shared = True, which ends this warning"
        )
    return result


def _watched(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[Any, bool]:
    """The result of the write, and whether it has evidently stayed in this copy of the target."""
    target = args[1]
    before = _Copy(target)
    whole_before = _digest(target)
    written_before = _written_bytes()
    result = function(*args, **kwargs)
    has_written = _written_bytes() > written_before
    whole = _digest(target)
    if whole is None or whole_before is None or whole == whole_before:
        return result, False

    def read(one: Any) -> Any:
        found = function(None, one, *args[2:], **kwargs | {"return_stored": True, "load_stored": True})
        return import_module("dask.base").tokenize(found)

    # The write has changed the copy. That is harmless if it only counts, and the data have left the process.
    has_left = has_written
    if before.data != _Copy(target).data:
        with contextlib.suppress(Exception):
            own = read(target)
            has_left = False
            has_left = read(before.load()) == own
    return result, not has_left


def is_mapped(value: Any) -> bool:
    """Whether it is an array whose writes reach a file."""
    numpy = import_module("numpy")
    while isinstance(value, numpy.ndarray) or type(value).__name__ == "DummyArray":
        if isinstance(value, numpy.memmap) and value.mode in {"r+", "w+"}:
            return True
        value = value.base
    return False


def _report(warn: Callable[[str], object] | None, what: str) -> None:
    """With `return_stored`, the program may only want the result, which is right."""
    words = (
        f"dask.array.store cannot fill {what} in the memory of your program, because each task gets a copy "
        'of it. Write target[...] = source.compute(), store into a Zarr folder, or pass scheduler="threads"'
    )
    if warn is None:
        raise ValueError(words)
    warn(f"{words}. Only the array that it returns has the values")


def _is_of_one_process(place: object) -> bool:
    if any(kind.__name__ in _OF_ONE_PROCESS for kind in type(place).__mro__):
        return True
    fields = getattr(place, "__dict__", {})
    return any(_is_of_one_process(fields[name]) for name in _WRAPPED if name in fields)


class _Copy:
    """The state of an object without its code and its mapped files, which a loaded copy shares with it."""

    def __init__(self, value: Any) -> None:
        self.shared: list[Any] = []
        file = io.BytesIO()
        self.data: bytes | None = None
        with contextlib.suppress(Exception):
            _Pickler(file, self.shared, (type, types.FunctionType)).dump(value)
            self.data = file.getvalue()

    def load(self) -> Any:
        shared = self.shared

        class Unpickler(pickle.Unpickler):
            def persistent_load(self, place: Any) -> Any:
                return shared[place]

        return Unpickler(io.BytesIO(self.data or b"")).load()


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, file: Any, shared: list[Any], kinds: tuple[type, ...]) -> None:
        super().__init__(file, 5)
        self._shared, self._kinds = shared, kinds
        self._array = import_module("numpy").ndarray

    def persistent_id(self, value: Any) -> int | None:
        kind = type(value)
        if not issubclass(kind, self._kinds) and not (issubclass(kind, self._array) and is_mapped(value)):
            return None
        self._shared.append(value)
        return len(self._shared) - 1


def _digest(value: Any) -> bytes | None:
    """It covers the attributes and globals of a script's classes, which are copies too."""
    digest = hashlib.blake2b()
    try:
        _Pickler(types.SimpleNamespace(write=digest.update), [], ()).dump(value)
    except Exception:
        return None
    return digest.digest()


def _written_bytes() -> int:
    """What this thread has written to files and pipes; 0 if the system does not tell."""
    with contextlib.suppress(OSError), open("/proc/thread-self/io", "rb") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(b"wchar:"))
    return 0
