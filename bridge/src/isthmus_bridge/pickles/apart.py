"""Makes pickles that lie inside another pickle, and share no mutable object with each other.

An object that occurs twice in one pickle is one object when it is loaded, and is written only once. So the
calls of a chunk of `map` need a pickle each, for their arguments and for their results. Loading the outer
pickle loads the inner ones, with functions of the standard library only, so any release reads them.
"""

from __future__ import annotations

import copyreg
import io
import pickle
import sys
from enum import Enum
from functools import partial
from operator import getitem
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.pickles import by_value
from isthmus_bridge.pickles.later import Later

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Buffers", "Pickler", "Snapshots", "is_model", "is_record", "is_value"]

#: Classes whose instances never change, by their top module. None is imported for this.
_VALUES: Final = {
    "datetime": {"date", "datetime", "time", "timedelta"},
    "decimal": {"Decimal"},
    "fractions": {"Fraction"},
    "pathlib": {"PosixPath", "PurePosixPath", "PureWindowsPath"},
    "uuid": {"UUID"},
}


_PROTOCOLS: Final = (
    *("__new__", "__del__", "__copy__", "__getattribute__", "__getnewargs__", "__getnewargs_ex__"),
    *("__reduce__", "__reduce_ex__", "__getstate__", "__setstate__"),
)


def is_value(kind: type) -> bool:
    """Whether this class, which is not built in, is known to have instances that never change."""
    module = str(kind.__module__).partition(".")[0]
    if module == "numpy":
        numpy = sys.modules[module]
        # A record is a view of its array.
        return issubclass(kind, numpy.generic) and not issubclass(kind, numpy.void)
    return issubclass(kind, (Enum, type)) or kind.__name__ in _VALUES.get(module, ())


def is_record(kind: Any) -> bool:
    """Whether a new instance with the same `__dict__` is the same as one that was pickled and loaded."""
    return (
        by_value.has_usual_state(kind)
        and kind.__dictoffset__ != 0
        and kind.__getattribute__ is object.__getattribute__
        and not copyreg._slotnames(kind)  # type: ignore[attr-defined]
        and not any(isinstance(vars(one).get("__dict__"), property) for one in kind.__mro__)
        and not hasattr(kind, "__del__")
        and not hasattr(kind, "__getattr__")
    )


def is_model(kind: Any) -> bool:
    """Whether this is a model of pydantic 2 that leaves pickling and copying to pydantic."""
    base = getattr(sys.modules.get("pydantic.main"), "BaseModel", None)
    return (
        base is not None
        and hasattr(base, "__pydantic_fields_set__")
        and issubclass(kind, base)
        and kind not in copyreg.dispatch_table
        and all(getattr(kind, name, None) is getattr(base, name, None) for name in _PROTOCOLS)
    )


class Buffers:
    """What the inner pickles leave to the outer one: large buffers, and the list of shared objects.

    With `copies`, a later change of a buffer does not reach the outer pickle.
    """

    def __init__(self, *, copies: bool = False) -> None:
        self._copies = copies
        self.taken: list[Any] = []
        self.size = 0
        self.shared: list[Any] = []
        #: In an inner pickle, stands for `shared`: `loads` passes on whatever it is given as a buffer.
        self.marker = pickle.PickleBuffer(bytearray())

    def take(self, buffer: pickle.PickleBuffer) -> bool:
        """The `buffer_callback` of a pickler."""
        if buffer is self.marker:
            self.taken.append(self.shared)
            return False
        view = memoryview(buffer)
        if view.nbytes < INLINE_BYTES_MAX:
            return True
        if self._copies:
            buffer = pickle.PickleBuffer(bytes(buffer.raw()) if view.readonly else bytearray(buffer.raw()))
        self.taken.append(buffer)
        self.size += view.nbytes
        return False

    def loader(self) -> Callable[[bytes], Any]:
        """In the outer pickle, stands for the function that loads the inner ones, each once and in order."""
        remaining: Any = Later(iter, self.taken)
        return partial(pickle.loads, buffers=remaining)


class Pickler(by_value.Pickler):
    """Leaves code to the outer pickle. A process pool also has each class and function once."""

    def __init__(self, file: io.BytesIO, buffers: Buffers) -> None:
        super().__init__(file, 5, buffer_callback=buffers.take)
        self._buffers = buffers
        # By `id`. Pickle looks `getitem` up by its name.
        self._references: dict[int, Any] = {id(getitem): NotImplemented}

    def is_shared(self, value: Any) -> bool:
        """Whether the outer pickle has this object, once for all inner ones."""
        kind = type(value)
        return value.__closure__ is None if kind is FunctionType else issubclass(kind, (type, CodeType))

    def reducer_override(self, value: Any) -> Any:
        """See `pickle.Pickler`."""
        reference = self._references.get(id(value))
        if reference is not None:
            return reference
        if type(value) in self._usual or not self.is_shared(value):
            return super().reducer_override(value)
        shared = self._buffers.shared
        reference = self._references[id(value)] = getitem, (self._buffers.marker, len(shared))
        shared.append(value)
        return reference


class Snapshots:
    """Pickles values as they are now, for a pickle that is made later and has them in the same order."""

    def __init__(self) -> None:
        self._file, self._buffers = io.BytesIO(), Buffers(copies=True)
        self._pickler = Pickler(self._file, self._buffers)
        self._load = self._buffers.loader()

    def of(self, value: Any) -> Any:
        """What to pickle in place of `value`."""
        file, taken = self._file, self._buffers.taken
        before = len(taken)
        try:
            self._pickler.dump(value)
            return Later(self._load, file.getvalue())
        except Exception:
            # The outer pickle fails too, and its error is the one that is explained to the user.
            del taken[before:]
            return value
        finally:
            self._pickler.clear_memo()
            file.seek(0)
            file.truncate()
