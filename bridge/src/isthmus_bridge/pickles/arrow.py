"""Pickles the data of Arrow and Polars so that it is shared, and so that a slice takes only its own part.

An Arrow array is pickled with its whole buffers, however little of them it uses. Tables, batches and chunked
arrays are pickled as their arrays. Polars would write a frame to `bytes`, which each task has to parse,
so its columns travel as Arrow arrays. The pickles name only these libraries.
"""

from __future__ import annotations

import functools
import importlib
import sys
from operator import methodcaller
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import ARROW_UNUSED_BYTES_MAX, ARROW_UNUSED_SHARE, POLARS_SHARED_BYTES_MIN
from isthmus_bridge.pickles.later import Later

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["reducers"]


def reducers() -> dict[Any, Callable[[Any], Any]]:
    """The reducers by type, for the libraries that are imported."""
    found: dict[Any, Callable[[Any], Any]] = {}
    if array := getattr(sys.modules.get("pyarrow"), "Array", None):
        # A subclass of the program may have a pickle of its own.
        usual = (kind for kind in _family(array) if kind.__reduce__ is array.__reduce__)
        found = dict.fromkeys(usual, _reduce_array)
    for name, reduce in (("DataFrame", _reduce_frame), ("Series", _reduce_series)):
        if kind := getattr(sys.modules.get("polars"), name, None):
            found[kind] = reduce
    return found


def _family(kind: Any) -> Iterator[Any]:
    yield kind
    for child in kind.__subclasses__():
        yield from _family(child)


def _reduce_array(array: Any) -> Any:
    try:
        array = _trimmed(array)
    except (sys.modules["pyarrow"].ArrowException, NotImplementedError):
        # This version cannot measure or copy the type.
        pass
    return array.__reduce__()


def _trimmed(array: Any) -> Any:
    """The array, or an equal one without the memory that it does not use."""
    pyarrow = sys.modules["pyarrow"]
    total = array.get_total_buffer_size()
    if total <= ARROW_UNUSED_BYTES_MAX:
        return array
    dense = _without_views(pyarrow, array.type)
    if dense == array.type:
        return pyarrow.concat_arrays([array]) if _is_wasteful(total, array.nbytes) else array
    # Views count all the texts that they could refer to as their own, and keep them when they are copied.
    if not array.type.num_fields and not _is_wasteful(total, _bytes_of_views(array)):
        return array
    copy = pyarrow.concat_arrays([array]).cast(dense).cast(array.type)
    return copy if _is_wasteful(total, copy.get_total_buffer_size()) else array


def _is_wasteful(total: int, used: int) -> bool:
    return total - used > max(ARROW_UNUSED_BYTES_MAX, used // ARROW_UNUSED_SHARE)


def _bytes_of_views(array: Any) -> int:
    """A view has 16 bytes, and begins with the length of its text. It contains a text of up to 12 bytes."""
    words = memoryview(array.buffers()[1].slice(16 * array.offset, 16 * len(array))).cast("i")
    numpy = sys.modules.get("numpy")
    if numpy is None:
        return words.nbytes + sum(length for length in words[::4] if length > 12)
    lengths = numpy.asarray(words)[::4]
    return words.nbytes + int(lengths.sum(where=lengths > 12))


def _without_views(pyarrow: Any, kind: Any) -> Any:
    """The type with plain texts and bytes in the place of views. A dictionary is kept whole."""
    if not kind.num_fields:
        return {"string_view": pyarrow.large_string(), "binary_view": pyarrow.large_binary()}.get(
            str(kind), kind
        )
    fields = [kind.field(place) for place in range(kind.num_fields)]
    fields = [field.with_type(_without_views(pyarrow, field.type)) for field in fields]
    if pyarrow.types.is_struct(kind):
        return pyarrow.struct(fields)
    if pyarrow.types.is_large_list(kind):
        return pyarrow.large_list(fields[0])
    if pyarrow.types.is_fixed_size_list(kind):
        return pyarrow.list_(fields[0], kind.list_size)
    return pyarrow.list_(fields[0]) if pyarrow.types.is_list(kind) else kind


def _reduce_frame(frame: Any) -> Any:
    if (own := _own_pickle(frame)) is not None:
        return own
    shared = _shared(frame)
    # Columns that Arrow lacks are copied, and the others are still shared.
    return shared.__reduce__() if shared is not None else (type(frame), (frame.get_columns(),))


def _reduce_series(series: Any) -> Any:
    if (own := _own_pickle(series)) is not None:
        return own
    shared = _shared(series.to_frame("values"))
    if shared is None:
        return series.__reduce_ex__(5)
    return methodcaller("alias", series.name), (Later(methodcaller("to_series"), shared),)


def _own_pickle(value: Any) -> Any:
    """How Polars pickles a frame or a series. None if Arrow does it better."""
    if value.estimated_size() >= POLARS_SHARED_BYTES_MIN and _has_pyarrow():
        return None
    own = value.__reduce_ex__(5)
    # A small slice of a struct takes all texts of its column with it.
    is_large = isinstance(own[2], bytes) and len(own[2]) >= POLARS_SHARED_BYTES_MIN
    return None if is_large and _has_pyarrow() else own


@functools.cache
def _has_pyarrow() -> bool:
    try:
        importlib.import_module("pyarrow")
    except ImportError:
        return False
    return True


def _shared(frame: Any) -> Later | None:
    """The frame as an Arrow table that becomes a frame again. None if that would change it."""
    polars = sys.modules["polars"]
    # Polars exports the addresses of objects, and reads an empty name as a missing one.
    if "" in frame.columns or any(kind == polars.Object for kind in frame.dtypes):
        return None
    restore = functools.partial(polars.from_arrow, rechunk=False)
    try:
        level = polars.CompatLevel.newest()
        if restore(frame.clear().to_arrow(compat_level=level)).schema != frame.schema:
            return None
        made = Later(restore, frame.to_arrow(compat_level=level))
    except (Exception, polars.exceptions.PanicException):
        return None
    for place, flags in enumerate(frame.flags.values()):
        if flags["SORTED_ASC"] or flags["SORTED_DESC"]:
            column = polars.nth(place).set_sorted(descending=flags["SORTED_DESC"])
            made = Later(methodcaller("with_columns", column), made)
    return made
