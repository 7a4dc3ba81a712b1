"""Pickles the values of a driver, so that Dask's servers can hold them without importing its code.

A value that names only installed libraries is unpickled on a server, where other programs can use it. Any
other value stays a pickle there, and becomes itself again in a client or in a process of a driver.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
import pickle
import sys
import types
from typing import Any, Final

import cloudpickle

ENGINE: Final = "ISTHMUS_DASK"
"""The variable that describes the engine, as JSON."""
PRIVATE: Final[dict[str, str]] = {}
"""Private names of Dask, which the driver takes from `private_names`."""
libraries: Final[list[str]] = []
"""The folders of the modules that the servers have too."""
servers: Final[list[str]] = []
"""The addresses of the schedulers and workers in this process that have served a driver."""

_ARRIVE: Final = (
    "__import__('sys').modules[name].arrive(frames, modules) if name in __import__('sys').modules "
    "else __import__('pickle').loads(frames[0], buffers=frames[1:])"
)


def installed(path: list[str]) -> list[str]:
    """Those folders of an import path that hold the standard library or installed distributions."""
    standard = os.path.realpath(os.path.dirname(os.__file__))
    return [
        one
        for one in map(os.path.realpath, path)
        if os.path.isdir(one)
        and (one.startswith(standard) or any(name.endswith(".dist-info") for name in os.listdir(one)))
    ]


@functools.cache
def _is_library(file: str) -> bool:
    folders = tuple(os.path.join(one, "") for one in libraries)
    return file.startswith(folders) or os.path.realpath(file).startswith(folders)


class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Notes the modules that a pickle names."""

    def __init__(self, file: io.BytesIO, buffers: list[Any] | None = None) -> None:
        super().__init__(file, 5, buffer_callback=None if buffers is None else buffers.append)
        self.named: set[object] = set()

    def reducer_override(self, obj: Any) -> Any:
        """See `pickle.Pickler`."""
        kind = type(obj)
        if issubclass(kind, types.ModuleType):
            self.named.add(obj.__name__)
        else:
            self.named.add((obj if issubclass(kind, (type, types.FunctionType)) else kind).__module__)
        return super().reducer_override(obj)

    def own_modules(self) -> list[str]:
        """The named modules that are no libraries. What is in `__main__` has been pickled by value."""
        names = (one for one in self.named if isinstance(one, str) and one != "__main__")
        files = {name: getattr(sys.modules.get(name), "__file__", None) for name in names}
        return sorted(name for name, file in files.items() if file and not _is_library(file))


class Sealed:
    """A pickle, and the driver's own modules that it needs. It is unpickled as its value; see the module."""

    def __init__(self, frames: list[Any], modules: list[str]) -> None:
        self.frames, self.modules = frames, modules

    def __reduce_ex__(self, protocol: Any) -> Any:
        frames = list(map(pickle.PickleBuffer if protocol >= 5 else bytearray, self.frames))
        # Clients without this module read it too.
        return eval, (_ARRIVE, {"name": __name__, "frames": frames, "modules": self.modules})

    def __sizeof__(self) -> int:
        return sum(memoryview(one).nbytes for one in self.frames)

    def __repr__(self) -> str:
        return f"<a value that needs {', '.join(self.modules) or 'the packages'} of an Isthmus driver>"

    def __getattr__(self, name: str) -> Any:
        if name in {"frames", "modules"}:
            raise AttributeError(name)
        raise AttributeError(f"{self!r} has no {name} outside of drivers: use it in a driver, or gather it")


class SealedError(Exception):
    """Stands for an exception on a server. Its arguments are a `Sealed` and the exception's `repr`."""

    def __reduce__(self) -> Any:
        return self.args[0].__reduce_ex__(4)

    def __repr__(self) -> str:
        return str(self.args[1])

    __str__ = __repr__


def arrive(frames: list[Any], modules: list[str]) -> Any:
    """What a `Sealed` is in this process."""
    if not servers:
        return pickle.loads(frames[0], buffers=frames[1:])
    if not modules:
        # The server may lack a library after all.
        with contextlib.suppress(Exception):
            return pickle.loads(frames[0], buffers=frames[1:])
    return Sealed(frames, modules)


def seal(value: Any) -> Sealed:
    """Pickle a value. Large buffers are not copied."""
    file, buffers = io.BytesIO(), list[Any]()
    pickler = Pickler(file, buffers)
    try:
        pickler.dump(value)
        data = file.getvalue()
    except Exception:
        from distributed.protocol import pickle as of_dask

        # Dask has serializers for some types that cannot be pickled, such as the data sets of h5py.
        buffers.clear()
        with _quiet(of_dask.logger):
            data = of_dask.dumps(value, buffer_callback=buffers.append)
    return Sealed([data, *(pickle.PickleBuffer(one).raw() for one in buffers)], pickler.own_modules())


@contextlib.contextmanager
def _quiet(logger: Any) -> Any:
    def refuse(_record: object) -> bool:
        return False

    logger.addFilter(refuse)
    try:
        yield
    finally:
        logger.removeFilter(refuse)


def by_value(value: Any) -> Sealed:
    """Pickle a value together with the driver's code that it needs, for a server that has to use it."""
    with contextlib.ExitStack() as stack:
        while names := set((sealed := seal(value)).modules) - cloudpickle.list_registry_pickle_by_value():
            for name in names:
                cloudpickle.register_pickle_by_value(sys.modules[name])
                stack.callback(cloudpickle.unregister_pickle_by_value, sys.modules[name])
    return Sealed(sealed.frames, [])


def separate_tokens(run: str) -> None:
    """Give collections that contain a function, or the program's own objects, keys that no other run has.

    A key has only the name of a function. That may have another version, and even one of a library may read
    a file or a variable of its run.
    """
    import dask.base

    normalize_token: Any = dask.base.normalize_token
    usual = normalize_token.dispatch(object)

    def normalize(value: Any) -> Any:
        if callable(value):
            return usual(value), run
        pickler = Pickler(io.BytesIO(), [])
        # Dask decides what becomes of a value that cannot be pickled.
        with contextlib.suppress(Exception):
            pickler.dump(value)
        return (usual(value), run) if "__main__" in pickler.named or pickler.own_modules() else usual(value)

    normalize_token.register((object, type, types.FunctionType), normalize)
    of_builtin = normalize_token.dispatch(types.BuiltinFunctionType)
    normalize_token.register(types.BuiltinFunctionType, lambda value: (of_builtin(value), run))
