"""Data frames, their columns, and dates as neutral values (docs/internals/wire-protocol.md).

They are made of the existing forms, so every reader can pass them on: a frame is a map of columns, and a
column is an array or a list. A library is looked at only if it has been imported.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Iterable, Iterator
from typing import Any, Final

__all__ = ["DATE", "FRAME", "UNKNOWN", "plain", "restored"]

#: The only key of a map that stands for a date, or for a frame that Swift has written.
DATE: Final = "isthmus.date"
FRAME: Final = "isthmus.frame"

UNKNOWN: Final = object()


def plain(value: Any) -> Any:
    """A simpler value that stands for this one, or `UNKNOWN`. Raises `ValueError` with the reason."""
    for name, convert in _LIBRARIES.items():
        module = sys.modules.get(name)
        if module is not None and (found := convert(value, module)) is not UNKNOWN:
            return found
    return UNKNOWN


def restored(form: dict[Any, Any]) -> Any:
    """The date or frame that a map with one entry stands for, or the map itself if it only looks like one."""
    try:
        if type(text := form.get(DATE)) is str:
            date = importlib.import_module("datetime").date.fromisoformat(text)
            return date if date.isoformat() == text else form
        if type(columns := form.get(FRAME)) is dict and len(set(map(len, columns.values()))) <= 1:
            return _frame(columns)
    except (TypeError, ValueError):
        pass
    return form


def _frame(columns: dict[str, Any]) -> Any:
    for name, settings in (("pandas", {"copy": False}), ("polars", {"strict": False})):
        try:
            library = importlib.import_module(name)
        except ImportError:
            continue
        return library.DataFrame(columns, **settings)
    return columns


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


def _of_datetime(value: Any, datetime: Any) -> Any:
    if isinstance(value, datetime.date) and not isinstance(value, datetime.datetime):
        return {DATE: datetime.date.isoformat(value)}
    return UNKNOWN


def _of_numpy(value: Any, numpy: Any) -> Any:
    if isinstance(value, numpy.datetime64):
        if numpy.isnat(value):
            return None
        is_day = numpy.datetime_data(value.dtype)[0] in {"Y", "M", "W", "D"}
        time = value.item() if is_day else value.astype("M8[us]").item()
        if isinstance(time, int):
            raise ValueError("a datetime64 outside of the years 1 to 9999 has no neutral form")
        return time if is_day else time.replace(tzinfo=sys.modules["datetime"].timezone.utc)
    if not isinstance(value, (numpy.ndarray, numpy.void)):
        return UNKNOWN
    if value.dtype.names is not None:
        return {name: value[name] for name in value.dtype.names}
    if not value.dtype.hasobject:
        return UNKNOWN
    items = value.tolist()
    if value.ndim == 0 and isinstance(items, numpy.ndarray):
        raise ValueError("an array that holds one array has no neutral form: use its method `item`")
    return items


def _of_pandas(value: Any, pandas: Any) -> Any:
    if value is pandas.NA or value is pandas.NaT:
        return None
    if isinstance(value, pandas.DataFrame):
        return _named([*_index_columns(value), *value.items()])
    if isinstance(value, (pandas.Series, pandas.Index, pandas.api.extensions.ExtensionArray)):
        return _pandas_column(value, pandas)
    return UNKNOWN


def _index_columns(frame: Any) -> Iterator[tuple[Any, Any]]:
    """The levels of the index that are data: not row numbers without a name, and not copies of a column."""
    for number, name in enumerate(frame.index.names):
        level = frame.index.get_level_values(number)
        if name is None:
            if level.dtype.kind not in "iu" and len(level):
                yield f"level_{number}" if frame.index.nlevels > 1 else "index", level
        elif not any(title == name and level.array.equals(column.array) for title, column in frame.items()):
            yield name, level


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
        return value.to_dict()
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
        return _named(zip(value.schema.names, value.columns, strict=True))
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


_LIBRARIES: Final = {
    "datetime": _of_datetime,
    "numpy": _of_numpy,
    "pandas": _of_pandas,
    "polars": _of_polars,
    "pyarrow": _of_arrow,
}
