"""Pickles exceptions whose constructor does not accept their `args`.

Python pickles an exception as its class and `args`, and calls the class again to unpickle it. Consider this
class:

    class Oops(Exception):
        def __init__(self, code, text):
            super().__init__(f"{code}: {text}")

Unpickling it fails, or, if `text` has a default, creates an exception with a different message. This module
instead creates such an exception with the constructor of its built-in base class and the same `args`, and
then restores its attributes. The exception's own `__new__` and `__init__` are not called. Attributes in
slots, which Python omits, are restored too.
"""

from __future__ import annotations

import copyreg
import io
import pickle
import types
from typing import Any

__all__ = ["dump", "is_needed", "rebuild"]

_HEAP_TYPE = 1 << 9
"""The flag of a class that was created at run time, and not by the interpreter."""


def rebuild(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """Create an exception with these `args` without calling its own constructor. Called during unpickling."""
    base: Any = kind
    # Do not follow the MRO: only the base class that determines the object's layout can create it.
    while base.__flags__ & _HEAP_TYPE:
        base = base.__base__
    made: BaseException = base.__new__(kind, *args)
    base.__init__(made, *args)
    return made


def is_needed(error: BaseException, restored: BaseException) -> bool:
    """Whether `restored`, the result of unpickling `error`, lacks information. May raise exceptions."""
    return bool(_slots(type(error))) or str(error) != str(restored)


def dump(error: BaseException) -> bytes:
    """Pickle `error` and the exceptions inside it for `rebuild`. Raises the exceptions of the picklers."""
    # Import this here, because `pickling` is imported by modules that import this one.
    from isthmus_bridge.pickles.pickling import MAIN

    file = io.BytesIO()
    try:
        _Pickler(file, 5).dump(error)
        if MAIN not in file.getvalue():
            return file.getvalue()
    except Exception:
        pass
    from isthmus_bridge.pickles import by_value

    class ByValue(by_value.Pickler):
        def reducer_override(self, value: Any) -> Any:
            reduced = _reduced(value)
            return super().reducer_override(value) if reduced is NotImplemented else reduced

    file = io.BytesIO()
    ByValue(file, 5).dump(error)
    return file.getvalue()


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        return _reduced(value)


def _reduced(value: Any) -> Any:
    if not isinstance(value, BaseException):
        return NotImplemented
    kind = type(value)
    if not kind.__flags__ & _HEAP_TYPE or _customises_pickling(kind):
        return NotImplemented
    # The class, `args`, and the attributes if there are any.
    reduced: Any = value.__reduce__()
    state = dict(reduced[2] or ()) if len(reduced) > 2 else {}
    for name in _slots(kind):
        if hasattr(value, name):
            state[name] = getattr(value, name)
    return rebuild, (kind, reduced[1]), state or None


def _customises_pickling(kind: type) -> bool:
    """Whether the class customises its pickling."""
    return (
        isinstance(kind.__reduce__, types.FunctionType)
        or isinstance(kind.__reduce_ex__, types.FunctionType)
        or kind in copyreg.dispatch_table
    )


def _slots(kind: type) -> list[str]:
    names: list[str] = copyreg._slotnames(kind)  # type: ignore[attr-defined]
    return names
