"""Reads the columns of tables: those of pandas, Polars and Arrow, dicts, and structured arrays.

Arrow is imported only for columns that NumPy cannot hold, so that a first picture comes sooner.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from . import _limits as limits
from ._layers import Floats
from ._times import Time


def table_of(data: Any) -> Any:
    """`data` in a form that the other functions take. Raises `TypeError` if it is no table."""
    if hasattr(type(data), "collect_schema") and hasattr(type(data), "collect"):
        return data.collect()
    if isinstance(data, (list, tuple)):
        raise TypeError("the value of a future must be one table, not a list: pass a future for each table")
    if isinstance(data, Mapping):
        # A result of isthmus.graph is a mapping from ids, but also a table.
        return data.to_arrow() if hasattr(data, "to_arrow") else dict(data)
    if isinstance(data, np.ndarray) and data.dtype.names:
        return {name: data[name] for name in data.dtype.names}
    if isinstance(data, np.ndarray) and data.ndim == 2:
        return dict(enumerate(data.T))
    if hasattr(data, "columns") and (hasattr(data, "iloc") or hasattr(data, "slice")):
        return data
    if hasattr(data, "__arrow_c_stream__") and not hasattr(data, "dtype") and not hasattr(data, "type"):
        import pyarrow as pa

        return pa.table(data)
    raise TypeError(
        "the data is a table of pandas, Polars, Arrow or Dask, a dict of columns, the path of Parquet files, "
        f"a future of a table, or a list of those; not {type(data).__name__}"
    )


def names_of(table: Any) -> list[Any]:
    """The names of all columns."""
    if isinstance(table, dict):
        return list(table)
    return list(table.column_names if hasattr(table, "column_names") else table.columns)


def with_index(table: Any, wanted: Sequence[Any]) -> Any:
    """A frame of pandas or Dask with its index as a column, if that is `wanted`. Any other as it is."""
    if not hasattr(table, "reset_index") or not (missing := set(wanted) - set(table.columns)):
        return table
    levels = getattr(table.index, "names", None) or [table.index.name]
    return table.reset_index() if missing.intersection(levels) else table


def check_names(wanted: Sequence[Any], names: Sequence[Any], where: str = "the table") -> None:
    """Raise `ValueError` unless each of `wanted` is there once."""
    for name in wanted:
        if names.count(name) > 1:
            raise ValueError(f"{where} has several columns with the name {name!r}: rename all but one")
        if name not in names:
            similar = difflib.get_close_matches(str(name).lower(), map(str, names), 1)
            listed = ", ".join(map(repr, names[:20])) + ", …" * (len(names) > 20)
            hint = f" Did you mean {similar[0]!r}?" if similar else ""
            raise ValueError(f"{where} has no column {name!r}. Its columns are: {listed or 'none'}.{hint}")


def length_of(table: Any, wanted: Sequence[Any]) -> int:
    """The number of rows. In a dict, the `wanted` columns must agree on it."""
    if not isinstance(table, dict):
        return len(table)
    for name in wanted:
        if isinstance(table[name], (str, bytes)) or not hasattr(table[name], "__len__"):
            raise TypeError(f"the column {name!r} is a list or an array, not {type(table[name]).__name__}")
    lengths = {name: len(table[name]) for name in wanted}
    if len(set(lengths.values())) > 1:
        raise ValueError(f"the columns must have the same length, but have {lengths}")
    return lengths[wanted[0]]


def _cut(rows: Any, start: int, stop: int) -> Any:
    return rows.iloc[start:stop] if hasattr(rows, "iloc") else rows[start:stop]


def rows_between(table: Any, start: int, stop: int, length: int) -> Any:
    """A slice, without a copy. Entries of a dict that are not columns of this `length` are left out."""
    if isinstance(table, dict):
        columns = {name: one for name, one in table.items() if getattr(one, "__len__", int)() == length}
        return {name: _cut(one, start, stop) for name, one in columns.items() if not isinstance(one, Mapping)}
    return _cut(table, start, stop)


def bytes_of(table: Any) -> int:
    """About what it takes in an object store."""
    if isinstance(table, dict):
        return sum(getattr(one, "nbytes", 8 * getattr(one, "__len__", int)()) for one in table.values())
    if hasattr(table, "memory_usage"):
        return int(table.memory_usage().sum())
    return int(table.estimated_size() if hasattr(table, "estimated_size") else table.nbytes)


def _arrow(column: Any, name: Any) -> Any:
    import pyarrow as pa

    if hasattr(column, "to_arrow"):
        column = column.to_arrow()
    if not isinstance(column, (pa.Array, pa.ChunkedArray)):
        try:
            column = pa.array(column, from_pandas=True)
        except (pa.ArrowException, OverflowError, TypeError) as error:
            raise TypeError(f"the column {name!r} must have values of one type: {error}") from None
    return column.combine_chunks() if isinstance(column, pa.ChunkedArray) else column


def _of_pandas(array: Any) -> Any:
    """Arrow has periods and intervals only as their inner numbers. This gives them back, or else None."""
    if getattr(array.type, "extension_name", None) not in {"pandas.period", "pandas.interval"}:
        return None
    return array.type.to_pandas_dtype().__from_arrow__(array)


def numbers(column: Any, name: Any) -> tuple[Floats, Time | None]:
    """A column as floats, with NaN for what is missing. Dates become microseconds since 1970."""
    dtype = getattr(column, "dtype", None)
    if isinstance(dtype, np.dtype) and dtype.kind in "fiub":
        if column.ndim != 1:
            raise ValueError(f"the column {name!r} must have one dimension, not the shape {column.shape}")
        if isinstance(column, np.ndarray) and hasattr(column, "mask"):
            column = np.ma.filled(column.astype(np.float64), np.nan)
        return np.ascontiguousarray(column, np.float64), None
    import pyarrow as pa

    array, types = _arrow(column, name), pa.types
    if types.is_dictionary(array.type):
        array = array.dictionary_decode()
    if hasattr(periods := _of_pandas(array), "to_timestamp"):
        array = _arrow(periods.to_timestamp(), name)
    time = None
    if types.is_timestamp(array.type) or types.is_date(array.type):
        time = Time(zone=getattr(array.type, "tz", None))
        array = array.cast(pa.timestamp("us"), safe=False).cast(pa.int64())
    elif types.is_duration(array.type):
        time = Time(is_duration=True)
        array = array.cast(pa.duration("us"), safe=False).cast(pa.int64())
    tests = types.is_floating, types.is_integer, types.is_boolean, types.is_decimal, types.is_null
    if not any(test(array.type) for test in tests):
        if array.null_count == len(array):
            return np.full(len(array), np.nan), None
        raise TypeError(f"the column {name!r} must have numbers or dates, but has {array.type}")
    found: Floats = array.cast(pa.float64(), safe=False).to_numpy(zero_copy_only=False)
    return found, time


class Coded(NamedTuple):
    """A column as places in its distinct values."""

    #: -1 where a value is missing.
    codes: NDArray[Any]
    values: list[Any]
    #: Whether the type of the column lists the values, in an order that the user chose.
    is_declared: bool


def check_category_count(count: int, name: Any) -> None:
    """Raise `ValueError` if the column has too many."""
    if count > limits.CATEGORIES_MAX:
        raise ValueError(
            f"the column {name!r} has more than {limits.CATEGORIES_MAX:,} distinct values, which are too "
            f"many for by=. To colour by a number, pass mean={name!r}"
        )


def coded(column: Any, name: Any) -> Coded:
    """A column of categories."""
    dtype = getattr(column, "dtype", None)
    if hasattr(dtype, "categories") and hasattr(dtype, "ordered"):
        categorical = getattr(column, "array", column)
        check_category_count(len(categorical.categories), name)
        return Coded(categorical.codes, categorical.categories.tolist(), True)
    import pyarrow as pa

    array = _arrow(column, name)
    if (own := _of_pandas(array)) is not None:
        codes, distinct = own.factorize()
        check_category_count(len(distinct), name)
        return Coded(codes, distinct.tolist(), False)
    if pa.types.is_nested(array.type):
        raise TypeError(f"the categories in the column {name!r} must be texts or numbers, not {array.type}")
    if pa.types.is_null(array.type):
        return Coded(np.full(len(array), -1), [], False)
    if not pa.types.is_dictionary(array.type):
        array = array.dictionary_encode()
    check_category_count(len(array.dictionary), name)
    codes = array.indices.cast(pa.int32()).fill_null(-1).to_numpy()
    # NaN is not equal to itself, so it could not be looked up.
    values = [None if one != one else one for one in array.dictionary.to_pylist()]  # noqa: PLR0124
    return Coded(codes, values, array.type.ordered)


def _readable(array: Any) -> Any:
    import pyarrow as pa

    if (own := _of_pandas(array)) is None:
        return array
    codes, distinct = own.factorize()
    return pa.array(map(str, distinct), pa.large_string()).take(pa.array(codes, mask=codes < 0))


def shown(table: Any, name: Any) -> Any:
    """A column as an Arrow array. What Arrow cannot hold becomes text."""
    import pyarrow as pa

    try:
        array = _arrow(table[name], name)
    except TypeError:
        return pa.array([str(one) for one in table[name]], pa.large_string())
    # Partitions have different dictionaries, and Arrow cannot take rows of views.
    if pa.types.is_dictionary(array.type):
        array = _readable(array.dictionary).take(array.indices)
    return array.cast(pa.large_string()) if pa.types.is_string_view(array.type) else _readable(array)
