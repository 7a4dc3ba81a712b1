"""Refuses the write of `dask.array.store` that would only reach a task's own copy of the target.

Drivers send this module as text, so it imports nothing of Isthmus.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import io
import mmap
import pickle
import sys
import threading
import types
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

import cloudpickle

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["is_mapped", "store", "store_warning"]

#: Stores of Zarr 2 and 3, and a file system of fsspec. A copy of a zip file has an index of its own.
_OF_ONE_PROCESS: Final = frozenset({"MemoryStore", "MemoryFileSystem", "ZipStore", "dict"})
#: The attributes in which stores and file systems keep the one that they wrap.
_WRAPPED: Final = ("_store", "_mutable_mapping", "fs", "sync_fs")
#: Their globals have no data of a program, and much of their code can be reached from any array.
_LIBRARIES: Final = frozenset({"dask", "numpy", "pandas", "scipy", "sparse", "xarray"})
_CODE: Final = (type, types.FunctionType, types.ModuleType)
_LOCKS: Final = (type(threading.Lock()), type(threading.RLock()))

_filling_globals: Final[set[bytes | None]] = set()
"""The digests of targets that have filled a global here. The same values would not change it again."""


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
    if is_file:
        return function(*args, **kwargs)
    report = functools.partial(_report, warn if kwargs.get("return_stored") else None)
    if isinstance(target, import_module("numpy").ndarray):
        report("an array")
        return function(*args, **kwargs)
    what = f"this {type(target).__name__}"
    before, whole_before = _Copy(target), _digest(target)
    reached = _Globals(target, before.shared)
    written_before = _written_bytes()
    result = function(*args, **kwargs)
    has_written = _written_bytes() > written_before
    whole = _digest(target)
    # A target that cannot be pickled holds something like an open file.
    if whole is None or whole_before is None:
        return result
    if whole == whole_before:
        name, has_arrays = reached.change()
        if whole in _filling_globals or (has_arrays and not has_written):
            _filling_globals.add(whole)
            report(what)
        elif has_arrays or (name and not has_written):
            # It may be a counter or a cache, while the data have left the process.
            warn(
                f"dask.array.store into {what} has changed a task's own copy of {name}. If the target keeps "
                'its data there, your program does not get them: pass scheduler="threads"'
            )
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
        report(what)
    return result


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
        'of it. Write target[...] = source.compute(), store into a file, or pass scheduler="threads"'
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


class _Globals:
    """The globals and class attributes that a target's `__setitem__` can reach by their names.

    A module is pickled as its name, so the pickle of the target does not show that they have changed.
    `code` has the classes and functions in that pickle.
    """

    def __init__(self, target: Any, code: list[Any]) -> None:
        self._package = type(target).__module__.partition(".")[0]
        self._names = {"__setitem__", "__call__"}
        self._owners: dict[int, Any] = {}
        self._places: dict[tuple[int, str], Any] = {}
        for one in (type(target), *code):
            self._follow(one)
        known = None
        while known != (known := (len(self._names), len(self._owners))):
            for owner in list(self._owners.values()):
                self._look_at(owner)
        if self._is_followed(type(target)):
            # The target may be pickled as the name of a global too.
            self._places |= {(id(target), name): target for name in getattr(target, "__dict__", ())}
        self._before = self._digests()

    def _is_followed(self, code: Any) -> bool:
        name = code.__name__ if isinstance(code, types.ModuleType) else str(code.__module__)
        package = name.partition(".")[0]
        if package in _LIBRARIES or package in sys.stdlib_module_names:
            return False
        path = getattr(sys.modules.get(name), "__file__", None) or ""
        return package == self._package or "-packages/" not in path

    def _follow(self, value: Any) -> None:
        value = value.__func__ if isinstance(value, (classmethod, staticmethod, types.MethodType)) else value
        value = value.fget if isinstance(value, property) else value
        code = value if isinstance(value, _CODE) else type(value)
        if id(code) in self._owners or not self._is_followed(code):
            return
        self._owners[id(code)] = code
        if isinstance(code, types.FunctionType):
            self._names.update(_names_in(code.__code__))
            more = [sys.modules.get(code.__module__), vars(code).get("__wrapped__")]
        else:
            more = list(getattr(code, "__bases__", ()))
        for one in more:
            self._follow(one)

    def _look_at(self, owner: Any) -> None:
        if isinstance(owner, types.FunctionType):
            # It may import modules itself.
            for name in owner.__code__.co_names:
                self._follow(sys.modules.get(name))
            return
        for name in self._names & vars(owner).keys():
            value = vars(owner)[name]
            self._follow(value)
            if not isinstance(value, _CODE) and not name.startswith("__"):
                self._places[id(owner), name] = owner

    def _digests(self) -> dict[str, tuple[bytes, bytes]]:
        found = {}
        for (_, name), owner in self._places.items():
            rest = hashlib.blake2b()
            pickler = _ArrayPickler(types.SimpleNamespace(write=rest.update))
            # What cannot be pickled is something like an open file.
            with contextlib.suppress(Exception):
                pickler.dump(vars(owner)[name])
                place = getattr(owner, "__name__", type(owner).__name__)
                found[f"{place}.{name}"] = rest.digest(), pickler.arrays.digest()
        return found

    def change(self) -> tuple[str, bool]:
        """The name of one that has changed, or an empty text, and whether the change is in its arrays."""
        before, after = self._before, self._digests()
        changed = [name for name in before.keys() & after.keys() if before[name] != after[name]]
        with_arrays = [name for name in changed if before[name][1] != after[name][1]]
        return min(with_arrays or changed, default=""), bool(with_arrays)


def _names_in(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _names_in(constant)
        elif isinstance(constant, str):
            yield constant


class _ArrayPickler(_Pickler):
    """Adds the data of arrays to a digest of their own, unless other processes may share that memory."""

    def __init__(self, file: Any) -> None:
        super().__init__(file, [], _CODE + _LOCKS)
        self.arrays = hashlib.blake2b()

    def persistent_id(self, value: Any) -> int | None:
        if not isinstance(value, self._array) or value.dtype.hasobject:
            return super().persistent_id(value)
        base = value
        while isinstance(base, (self._array, memoryview)):
            base = base.obj if isinstance(base, memoryview) else base.base
        if not isinstance(base, mmap.mmap):
            self.arrays.update(value.tobytes())
        return -1


def _written_bytes() -> int:
    """What this thread has written to files and pipes; 0 if the system does not tell."""
    with contextlib.suppress(OSError), open("/proc/thread-self/io", "rb") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(b"wchar:"))
    return 0
