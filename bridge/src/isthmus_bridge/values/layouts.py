"""Rebuilds arrays and data frames whose pickle has been seen before, without unpickling them again.

The pickle of a large array or frame only describes its layout; the data is in out-of-band buffers. Tasks that
share a value, or that get chunks of one shape, repeat the same pickle. Reading it takes longer than a small
task: 5 µs for an array, and over 100 µs for a frame. Each task still gets objects and buffers of its own.
"""

from __future__ import annotations

import io
import pickle
import sys
from collections.abc import Callable, Sequence
from typing import Any

from isthmus_bridge.base.limits import LAYOUTS_MAX

__all__ = ["loads"]

Builder = Callable[[Sequence[Any]], Any]
"""Makes a value from its buffers."""

_PACKAGES = frozenset({"builtins", "datetime", "numpy", "pandas", "pyarrow", "zoneinfo"})
"""The pickles of these packages have no side effects, and do not depend on the content of their buffers."""

_builders: dict[bytes, Builder | None] = {}
"""By pickle, oldest first. None for one that was seen only once, because most never return."""


def loads(data: bytes, buffers: Sequence[Any]) -> Any:
    """Like `pickle.loads`."""
    builder = _builders.get(data)
    if builder is not None:
        return builder(buffers)
    if data not in _builders:
        if len(_builders) >= LAYOUTS_MAX:
            _builders.pop(next(iter(_builders)), None)
        _builders[data] = None
        return pickle.loads(data, buffers=buffers)
    reader = _Reader(io.BytesIO(data), buffers=buffers)
    value = reader.load()
    builder = None if reader.has_foreign_code else _builder_of(value, buffers)
    _builders[data] = builder or (lambda buffers: pickle.loads(data, buffers=buffers))
    return value


class _Reader(pickle.Unpickler):
    has_foreign_code = False

    def find_class(self, module: str, name: str) -> Any:
        self.has_foreign_code |= module.partition(".")[0] not in _PACKAGES
        return super().find_class(module, name)


class _Parts:
    """Makes builders for the parts of a value, and notes which of its buffers they use."""

    def __init__(self, buffers: Sequence[Any]) -> None:
        self._places = {_extent(buffer): place for place, buffer in enumerate(buffers)}
        self.unused = set(range(len(buffers)))
        #: How often a pickled part has used one of them.
        self._uses = 0

    def array(self, array: Any) -> Builder | None:
        """None unless it is a writable array of numbers that uses one whole buffer."""
        ndarray = sys.modules["numpy"].ndarray
        if type(array) is not ndarray or array.dtype.kind not in "biufc" or array.dtype.metadata:
            return None
        place = self._places.get((array.ctypes.data, array.nbytes))
        if place is None or not array.flags.writeable:
            return None
        self.unused.discard(place)
        shape, dtype, strides = array.shape, array.dtype, array.strides
        return lambda buffers: ndarray(shape, dtype, buffers[place], 0, strides)

    def frame(self, frame: Any) -> Builder | None:
        """Makes blocks as `DataFrame.copy` does, because the public constructors take much longer."""
        # The blocks are rebuilt one by one, which would duplicate objects that several of them contain.
        has_objects = any(block.is_object for block in frame._mgr.blocks)
        if has_objects or frame.attrs or not frame.flags.allows_duplicate_labels:
            return None
        blocks = [
            (type(block), self.array(block.values) or self._pickled(block.values), block.mgr_locs)
            for block in frame._mgr.blocks
        ]
        index, columns = self._axis(frame.index), self._axis(frame.columns)
        manager, from_manager = type(frame._mgr), type(frame)._from_mgr

        def build(buffers: Sequence[Any]) -> Any:
            axes = [columns(buffers), index(buffers)]
            made = [kind(values(buffers), placement=places, ndim=2) for kind, values, places in blocks]
            return from_manager(manager(made, axes, verify_integrity=False), axes)

        return build

    def _axis(self, axis: Any) -> Builder:
        pandas, before = sys.modules["pandas"], self._uses
        builder = self._pickled(axis)
        is_plain = type(axis) in {pandas.Index, pandas.RangeIndex} and axis.dtype != object
        if not is_plain or self._uses > before:
            return builder
        template = builder(())
        if type(axis) is pandas.RangeIndex:
            return lambda _: template[:]
        labels, name = template._values, template.name
        # A task can change the labels through `numpy.asarray`.
        return lambda _: template._simple_new(labels.copy(), name=name)

    def _pickled(self, part: Any) -> Builder:
        used: list[int] = []

        def is_inline(buffer: pickle.PickleBuffer) -> bool:
            place = self._places.get(_extent(buffer.raw()))
            if place is not None:
                used.append(place)
            return place is None

        data = pickle.dumps(part, 5, buffer_callback=is_inline)
        self.unused.difference_update(used)
        self._uses += len(used)
        return lambda buffers: pickle.loads(data, buffers=[buffers[place] for place in used])


def _builder_of(value: Any, buffers: Sequence[Any]) -> Builder | None:
    is_frame = type(value) is getattr(sys.modules.get("pandas"), "DataFrame", None)
    if not is_frame and type(value) is not getattr(sys.modules.get("numpy"), "ndarray", None):
        return None
    parts = _Parts(buffers)
    try:
        builder = parts.frame(value) if is_frame else parts.array(value)
        if builder is not None:
            builder(buffers)
    except Exception:
        # The internals of this version of pandas are different, so it has to unpickle each frame.
        return None
    # The data of an unused buffer was copied into the builder, and may be different the next time.
    return None if parts.unused else builder


def _extent(buffer: Any) -> tuple[int, int]:
    """The address and the size of a contiguous buffer."""
    array = sys.modules["numpy"].frombuffer(buffer, "u1")
    return array.ctypes.data, array.nbytes
