"""Describes the types and labels of a frame, which Swift's `DataFrame` hands back for `frame_restoring`.

A description is data and never a pickle, because a frame may come through a queue from anyone.
"""

from __future__ import annotations

import sys
from datetime import datetime, timezone
from typing import Any, TypeAlias

from isthmus_bridge.values.exactness import is_exact

__all__ = ["of_arrow", "of_pandas", "of_polars", "of_series"]

Description: TypeAlias = dict[str, Any]


def of_series(series: Any) -> Description:
    """The labels with which Swift reads a series as a dictionary or a struct."""
    index = series.index
    return {"keys": _range(index) or index}


def of_pandas(frame: Any, columns: dict[str, Any], shown: dict[int, Any]) -> Description:
    """`shown` names the levels of the index that are among the `columns`."""
    index, levels = frame.index, []
    for number in range(index.nlevels):
        level = index.get_level_values(number)
        levels.append({"column": str(shown[number]), **_about(level)} if number in shown else _whole(level))
    types = {name: _type(column) for name, column in columns.items()}
    axes = {"rows": levels, "columns": _whole(frame.columns), "count": len(index)}
    if frame.attrs:
        axes["attrs"] = [[key, value] for key, value in frame.attrs.items() if is_exact([key, value])]
        axes["lost_attrs"] = [repr(key) for key, value in frame.attrs.items() if not is_exact([key, value])]
    return {"types": types, "axes": axes}


def of_polars(frame: Any) -> Description:
    """The columns whose values pandas would not infer exactly."""
    polars, types = sys.modules["polars"], {}
    for column in frame:
        dtype = column.dtype
        if dtype.is_integer() and column.null_count() and "128" not in str(dtype):
            types[column.name] = _masked(str(dtype))
        elif dtype == polars.Datetime and dtype.time_zone is not None and "numpy" in sys.modules:
            types[column.name] = _zoned(column.to_numpy(), dtype.time_zone)
    return {"types": types}


def of_arrow(columns: dict[str, Any]) -> Description:
    """Like `of_polars`."""
    kinds, types = sys.modules["pyarrow"].types, {}
    for name, column in columns.items():
        if kinds.is_integer(column.type) and column.null_count:
            types[name] = _masked(str(column.type).replace("u", "U").replace("i", "I"))
        elif kinds.is_timestamp(column.type) and column.type.tz is not None and "numpy" in sys.modules:
            types[name] = _zoned(column.to_numpy(zero_copy_only=False), column.type.tz)
    return {"types": types}


def _masked(name: str) -> Description:
    return {"kind": "masked", "name": name}


def _zoned(times: Any, zone: Any) -> Description:
    # The column itself has only microseconds.
    return {"kind": "zoned", "times": times, "zone": zone}


def _lost(what: str) -> Description:
    return {"kind": "lost", "what": what}


def _range(index: Any) -> Description | None:
    if not isinstance(index, sys.modules["pandas"].RangeIndex):
        return None
    return {"start": index.start, "stop": index.stop, "step": index.step}


def _about(index: Any) -> Description:
    return {
        "name": index.name,
        "freq": index.freqstr if index.dtype.kind in "mM" and hasattr(index, "freqstr") else None,
    }


def _whole(index: Any) -> Description:
    """An index with its values."""
    return _about(index) | (_range(index) or {"values": index, "type": _type(index)})


def _type(column: Any) -> Description | None:
    """None if the neutral form of the column says everything."""
    pandas, dtype, array = sys.modules["pandas"], column.dtype, column.array
    if isinstance(dtype, sys.modules["numpy"].dtype):
        return _objects(column.tolist()) if dtype.hasobject else None
    if isinstance(
        array, (pandas.arrays.IntegerArray, pandas.arrays.FloatingArray, pandas.arrays.BooleanArray)
    ):
        return _masked(dtype.name)
    if isinstance(dtype, pandas.StringDtype):
        return {"kind": "string", "storage": dtype.storage, "nan": dtype.na_value is not pandas.NA}
    if isinstance(dtype, pandas.CategoricalDtype):
        return {
            "kind": "category",
            "codes": array.codes,
            "of": _whole(dtype.categories),
            "ordered": dtype.ordered,
        }
    if isinstance(dtype, pandas.DatetimeTZDtype):
        zone = _zone(dtype.tz)
        return (
            _lost(f"the time zone {dtype.tz!r}")
            if zone is None
            else _zoned(array.tz_convert(None).to_numpy(), zone)
        )
    if isinstance(dtype, pandas.PeriodDtype):
        return {"kind": "period", "ordinals": array.asi8, "name": dtype.name}
    if isinstance(dtype, pandas.IntervalDtype):
        return {"kind": "interval", "ends": [_whole(array.left), _whole(array.right)], "closed": array.closed}
    if isinstance(dtype, pandas.SparseDtype):
        return {"kind": "sparse", "values": array.to_dense(), "fill": dtype.fill_value}
    if isinstance(dtype, getattr(pandas, "ArrowDtype", ())):
        return {"kind": "arrow", "stream": _arrow_stream(column)}
    return _lost(f"the type {dtype}")


def _zone(zone: Any) -> Any:
    """Its name, its fixed offset, or None."""
    if zone is timezone.utc:
        return "UTC"
    return getattr(zone, "key", None) or getattr(zone, "zone", None) or zone.utcoffset(None)


def _arrow_stream(column: Any) -> bytes:
    arrow = sys.modules["pyarrow"]
    table, sink = arrow.table({"": arrow.array(column)}), arrow.BufferOutputStream()
    with arrow.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
    return bytes(sink.getvalue())


def _objects(items: list[Any]) -> Description:
    """A column of objects, with the rows whose neutral form has to be converted back."""
    pandas = sys.modules["pandas"]
    rows: dict[str, list[int]] = {}
    for row, item in enumerate(items):
        if type(item) is str:
            continue
        if item is pandas.NA or item is pandas.NaT:
            kind = str(item)
        elif item is not None and pandas.isna(item) is True:
            kind = "nan"
        elif type(item) in {tuple, set, frozenset} and _comes_back_equal(list(item)):
            kind = type(item).__name__
        elif _comes_back_equal(item):
            continue
        else:
            return _lost(f"the {type(item).__qualname__} in row {row}")
        rows.setdefault(kind, []).append(row)
    return {"kind": "objects", "rows": rows}


def _comes_back_equal(item: Any) -> bool:
    numpy = sys.modules["numpy"]
    if is_exact(item) or isinstance(item, (int, float, str, bytes, bytearray, numpy.number, numpy.bool_)):
        return True
    if isinstance(item, datetime):
        return not getattr(item, "nanosecond", 0)
    if isinstance(item, dict):
        return _comes_back_equal([*item, *item.values()])
    return isinstance(item, (list, numpy.ndarray)) and all(map(_comes_back_equal, item))
