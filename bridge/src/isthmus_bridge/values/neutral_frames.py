"""Data frames and their columns as neutral values (docs/internals/values.md).

They are made of the existing forms, so every reader can pass them on: a frame is a map of columns, and a
column is an array or a list. A library is looked at only if it has been imported.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Iterable, Iterator
from typing import Any, Final

from isthmus_bridge.values import frame_labels
from isthmus_bridge.values.neutral_tags import UNKNOWN, Labelled, duration

__all__ = ["columns_of", "plain"]


def plain(value: Any) -> Any:
    """A simpler value that stands for this one, or `UNKNOWN`. Raises `ValueError` with the reason."""
    for name, convert in _LIBRARIES.items():
        module = sys.modules.get(name)
        if module is not None and (found := convert(value, module)) is not UNKNOWN:
            return found
    return UNKNOWN


def _named(columns: Iterable[tuple[Any, Any]]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name, column in columns:
        if isinstance(name, tuple):
            raise ValueError(
                f"a frame with the column {name!r} has no neutral form: give each column one name, as "
                "`frame.columns = ['_'.join(map(str, name)) for name in frame.columns]` does"
            )
        if str(name) in found:
            raise ValueError(f"a frame with two columns {str(name)!r} has no neutral form: rename one")
        found[str(name)] = column
    return found


def _of_numpy(value: Any, numpy: Any) -> Any:
    if isinstance(value, numpy.datetime64):
        if numpy.isnat(value):
            return None
        is_day = numpy.datetime_data(value.dtype)[0] in {"Y", "M", "W", "D"}
        time = value.item() if is_day else value.astype("M8[us]").item()
        if isinstance(time, int):
            raise ValueError("a datetime64 outside of the years 1 to 9999 has no neutral form")
        return time if is_day else time.replace(tzinfo=sys.modules["datetime"].timezone.utc)
    if isinstance(value, numpy.timedelta64):
        return None if numpy.isnat(value) else _duration(value, numpy)
    if not isinstance(value, (numpy.ndarray, numpy.void)):
        return UNKNOWN
    if value.dtype.names is not None:
        fields = {name: value[name] for name in value.dtype.names}
        return Labelled(fields, lambda: {"types": {}}) if value.ndim else fields
    if not value.dtype.hasobject:
        return UNKNOWN
    items = value.tolist()
    if value.ndim == 0 and isinstance(items, numpy.ndarray):
        raise ValueError("an array that holds one array has no neutral form: use its method `item`")
    return items


def _duration(value: Any, numpy: Any) -> Any:
    unit, multiple = numpy.datetime_data(value.dtype)
    if unit not in _ATTOSECONDS:
        raise ValueError(f"the unit of {value.dtype} has no fixed length: convert it with `astype`")
    return duration(int(value.astype("i8")) * multiple * _ATTOSECONDS[unit])


def _of_pandas(value: Any, pandas: Any) -> Any:
    if value is pandas.NA or value is pandas.NaT:
        return None
    if isinstance(value, pandas.DataFrame):
        columns = columns_of(value)
        forms = {name: _pandas_column(column, pandas) for name, column in columns.items()}
        return Labelled(forms, lambda: frame_labels.of_pandas(value, columns, dict(_index_columns(value))))
    if isinstance(value, pandas.Series):
        return Labelled(_pandas_column(value, pandas), lambda: frame_labels.of_series(value))
    if isinstance(value, (pandas.Index, pandas.api.extensions.ExtensionArray)):
        return _pandas_column(value, pandas)
    if isinstance(value, pandas.Interval):
        return {"left": value.left, "right": value.right, "closed": value.closed}
    return str(value) if isinstance(value, pandas.Period) else UNKNOWN


def columns_of(frame: Any) -> dict[str, Any]:
    """The data of a frame of pandas: first that of its index, then its columns."""
    levels = [(name, frame.index.get_level_values(number)) for number, name in _index_columns(frame)]
    return _named([*levels, *frame.items()])


def _index_columns(frame: Any) -> Iterator[tuple[int, Any]]:
    """The levels of the index that are data: not row numbers without a name, and not copies of a column."""
    for number, name in enumerate(frame.index.names):
        level = frame.index.get_level_values(number)
        if name is None:
            if level.dtype.kind not in "iu" and len(level):
                yield number, f"level_{number}" if frame.index.nlevels > 1 else "index"
        elif not any(title == name and level.array.equals(column.array) for title, column in frame.items()):
            yield number, name


def _pandas_column(column: Any, pandas: Any) -> Any:
    numpy = sys.modules["numpy"]
    if isinstance(column.dtype, numpy.dtype) and not column.dtype.hasobject:
        return column.to_numpy()
    if isinstance(column, pandas.MultiIndex):
        return column.tolist()
    if isinstance(column.dtype, getattr(pandas, "ArrowDtype", ())):
        return sys.modules["pyarrow"].array(column)
    missing = numpy.asarray(pandas.isna(column))
    dtype = getattr(column.dtype, "numpy_dtype", None)
    if dtype is not None and dtype.kind in "biuf" and not missing.any():
        return column.to_numpy(dtype)
    return [None if is_missing else item for item, is_missing in zip(column.tolist(), missing, strict=True)]


def _of_polars(value: Any, polars: Any) -> Any:
    if isinstance(value, polars.DataFrame):
        return Labelled(value.to_dict(), lambda: frame_labels.of_polars(value))
    if not isinstance(value, polars.Series):
        return UNKNOWN
    dtype = value.dtype
    is_time = dtype == polars.Duration or (dtype == polars.Datetime and dtype.time_zone is None)
    is_number = (
        dtype == polars.Boolean or dtype.is_float() or (dtype.is_integer() and "128" not in str(dtype))
    )
    if (is_time or (is_number and not value.null_count())) and _has_numpy():
        return value.to_numpy()
    return value.to_list()


def _of_arrow(value: Any, arrow: Any) -> Any:
    if isinstance(value, (arrow.Table, arrow.RecordBatch)):
        columns = _named(zip(value.schema.names, value.columns, strict=True))
        return Labelled(columns, lambda: frame_labels.of_arrow(columns))
    if not isinstance(value, (arrow.Array, arrow.ChunkedArray)):
        return UNKNOWN
    types, kind = arrow.types, value.type
    is_time = types.is_duration(kind) or (types.is_timestamp(kind) and kind.tz is None)
    is_number = types.is_boolean(kind) or types.is_integer(kind) or types.is_floating(kind)
    if (is_time or (is_number and not value.null_count)) and _has_numpy():
        return value.to_numpy(zero_copy_only=False)
    return value.to_pylist()


def _has_numpy() -> bool:
    """Polars and Arrow work without it."""
    try:
        importlib.import_module("numpy")
    except ImportError:
        return False
    return True


_ATTOSECONDS: Final = {
    **{unit: 1_000**power for power, unit in enumerate(("as", "fs", "ps", "ns", "us", "ms", "s"))},
    **{unit: seconds * 10**18 for unit, seconds in (("m", 60), ("h", 3_600), ("D", 86_400), ("W", 604_800))},
}
_LIBRARIES: Final = {
    "numpy": _of_numpy,
    "pandas": _of_pandas,
    "polars": _of_polars,
    "pyarrow": _of_arrow,
}
