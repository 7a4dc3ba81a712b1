"""Reads the pickled arguments of a job for Swift, and for `isthmus jobs`."""

from __future__ import annotations

import io
import pickle
import reprlib
from typing import Any, Final

__all__ = ["describe", "read"]

_CHARACTERS_MAX: Final = 1_000
_ELEMENTS_MAX: Final = 50


def read(data: bytes) -> dict[str, Any]:
    """The positional arguments and the keywords."""
    args, kwargs = pickle.loads(data)
    return {"args": list(args), "kwargs": kwargs}


def describe(data: bytes) -> str:
    """The arguments as in a call. Long ones are shortened."""
    args, kwargs = _TolerantUnpickler(io.BytesIO(data)).load()
    short = reprlib.Repr()
    short.maxstring = short.maxother = short.maxlong = _CHARACTERS_MAX
    short.maxlist = short.maxtuple = short.maxdict = short.maxset = _ELEMENTS_MAX
    return ", ".join([*map(short.repr, args), *(f"{name}={short.repr(one)}" for name, one in kwargs.items())])


class _Absent:
    """Stands for an object whose class came with the shipped code of its job, which this process lacks."""

    def __new__(cls, *args: Any, **_: Any) -> Any:
        made = super().__new__(cls)
        made.__dict__["parts"] = list(args)
        return made

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def __setstate__(self, state: Any) -> None:
        self.__dict__["parts"].append(state)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(map(repr, self.__dict__['parts']))})"


class _TolerantUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        try:
            return super().find_class(module, name)
        except (ImportError, AttributeError):
            return type(name, (_Absent,), {})
