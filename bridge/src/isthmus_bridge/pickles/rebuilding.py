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

import builtins
import copyreg
import io
import pickle
import types
from typing import Any

__all__ = ["dump", "is_needed", "parts", "rebuild"]

_HEAP_TYPE = 1 << 9
"""The flag of a class that was created at run time, and not by the interpreter."""
_GROUP = getattr(builtins, "BaseExceptionGroup", None)


def rebuild(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """Create an exception with these `args` without calling its own constructor. Called during unpickling."""
    base = _built_in_base(kind)
    made: BaseException = base.__new__(kind, *args)
    base.__init__(made, *args)
    return made


def _built_in_base(kind: type) -> Any:
    base: Any = kind
    # Do not follow the MRO: only the base class that determines the object's layout can create it.
    while base.__flags__ & _HEAP_TYPE:
        base = base.__base__
    return base


def parts(error: BaseException) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The `args` for `rebuild`, and the attributes. The pickling of the exception's own class is not used."""
    kind = type(error)
    base = _built_in_base(kind)
    # The class, `args`, and the attributes if there are any.
    reduced = base.__reduce__(error)
    attributes = dict(reduced[2] or ()) if len(reduced) > 2 else {}
    for name in _slots(kind):
        if hasattr(error, name):
            attributes[name] = getattr(error, name)
    if _GROUP is not None and base is _GROUP:
        # The `args` of a subclass are those of its own constructor.
        return (_GROUP.message.__get__(error), list(_GROUP.exceptions.__get__(error))), attributes
    return reduced[1], attributes


def is_needed(error: BaseException, restored: BaseException) -> bool:
    """Whether `restored`, the result of unpickling `error`, lacks information. May raise exceptions."""
    # The text of a group does not show those of its exceptions.
    return bool(_slots(type(error))) or _built_in_base(type(error)) is _GROUP or str(error) != str(restored)


def dump(error: BaseException, *, is_forced: bool = False) -> bytes:
    """Pickle `error` and the exceptions inside it for `rebuild`. Raises the exceptions of the picklers.

    Unless `is_forced` is set, a class that customises its pickling keeps that.
    """
    # Import this here, because `pickling` is imported by modules that import this one.
    from isthmus_bridge.pickles.pickling import MAIN

    class Plain(pickle.Pickler):
        def reducer_override(self, value: Any) -> Any:
            return _reduced(value, is_forced=is_forced)

    file = io.BytesIO()
    try:
        Plain(file, 5).dump(error)
        if MAIN not in file.getvalue():
            return file.getvalue()
    except Exception:
        pass
    from isthmus_bridge.pickles import by_value

    class ByValue(by_value.Pickler):
        def reducer_override(self, value: Any) -> Any:
            reduced = _reduced(value, is_forced=is_forced)
            return super().reducer_override(value) if reduced is NotImplemented else reduced

    file = io.BytesIO()
    ByValue(file, 5).dump(error)
    return file.getvalue()


def _reduced(value: Any, *, is_forced: bool) -> Any:
    if not isinstance(value, BaseException):
        return NotImplemented
    kind = type(value)
    if not kind.__flags__ & _HEAP_TYPE or (_customises_pickling(kind) and not is_forced):
        return NotImplemented
    args, attributes = parts(value)
    return rebuild, (kind, args), attributes or None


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
