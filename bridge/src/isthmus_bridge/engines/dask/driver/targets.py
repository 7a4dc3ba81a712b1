"""Refuses the write of `dask.array.store` that would only reach a task's own copy of the target.

Drivers send this module as text, so it imports nothing of Isthmus.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import pickle
import types
import warnings
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

import cloudpickle

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["is_mapped", "store"]

#: Stores of Zarr 2 and 3, and a file system of fsspec. A copy of a zip file has an index of its own.
_OF_ONE_PROCESS: Final = frozenset({"MemoryStore", "MemoryFileSystem", "ZipStore", "dict"})
#: The attributes in which stores and file systems keep the one that they wrap.
_WRAPPED: Final = ("_store", "_mutable_mapping", "fs", "sync_fs")


def store(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call Dask's function for a chunk, whose arguments begin with the chunk and the target."""
    target = args[1]
    if type(target).__module__.startswith("zarr.") and _is_of_one_process(target.store):
        # `distributed` has this type of error.
        raise RuntimeError(
            "cannot store into a Zarr array in memory or in an open zip file, because each task gets a copy "
            'of it. Store into a folder or at a URL, or use scheduler="threads"'
        )
    is_file = is_mapped(target) or type(target).__module__.startswith(("xarray.backends.", "zarr."))
    if is_file:
        return function(*args, **kwargs)
    is_returned = bool(kwargs.get("return_stored"))
    if isinstance(target, import_module("numpy").ndarray):
        _report("an array", is_returned=is_returned)
        return function(*args, **kwargs)
    before, whole_before, written_before = _Copy(target), _digest(target), _written_bytes()
    result = function(*args, **kwargs)
    has_written = _written_bytes() > written_before
    whole = _digest(target)
    # A target that cannot be pickled holds something like an open file.
    if whole == whole_before or whole is None or whole_before is None:
        return result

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
    if not has_left:
        _report(f"this {type(target).__name__}", is_returned=is_returned)
    return result


def is_mapped(value: Any) -> bool:
    """Whether it is an array whose writes reach a file."""
    numpy = import_module("numpy")
    while isinstance(value, numpy.ndarray) or type(value).__name__ == "DummyArray":
        if isinstance(value, numpy.memmap) and value.mode in {"r+", "w+"}:
            return True
        value = value.base
    return False


def _report(what: str, *, is_returned: bool) -> None:
    """With `return_stored`, the program may only want the result, which is right."""
    words = (
        f"dask.array.store cannot fill {what} in the memory of your program, because each task gets a copy "
        'of it. Write target[...] = source.compute(), store into a file, or pass scheduler="threads"'
    )
    if not is_returned:
        raise ValueError(words)
    warnings.warn(f"{words}. Only the array that it returns has the values", RuntimeWarning, stacklevel=1)


def _is_of_one_process(place: object) -> bool:
    if any(kind.__name__ in _OF_ONE_PROCESS for kind in type(place).__mro__):
        return True
    fields = getattr(place, "__dict__", {})
    return any(_is_of_one_process(fields[name]) for name in _WRAPPED if name in fields)


class _Copy:
    """The state of an object without its code and its mapped files, which a loaded copy shares with it."""

    def __init__(self, value: Any) -> None:
        self._shared: list[Any] = []
        file = io.BytesIO()
        self.data: bytes | None = None
        with contextlib.suppress(Exception):
            _Pickler(file, self._shared, (type, types.FunctionType)).dump(value)
            self.data = file.getvalue()

    def load(self) -> Any:
        shared = self._shared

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
