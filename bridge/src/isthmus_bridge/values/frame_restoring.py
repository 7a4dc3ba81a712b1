"""Makes a frame of the columns that Swift has written, with what `frame_labels` had described."""

from __future__ import annotations

import importlib
import math
from datetime import timedelta, timezone
from typing import Any

__all__ = ["frame", "without_gaps"]


def frame(columns: dict[str, Any], labels: dict[str, Any]) -> Any:
    """A frame of pandas; without pandas one of Polars, and without both a dict. Raises `ValueError`."""
    pandas = _library("pandas")
    try:
        if pandas is not None:
            types, axes = labels.get("types", {}), labels.get("axes")
            made = _Restorer(pandas).frame(columns, types, axes)
            # Not in `attrs`, which copies and pickles inherit.
            vars(made)["_isthmus_without_gaps"] = [
                name
                for name, values in columns.items()
                if (axes is None or name not in types)
                and (type(values) is not list or type(None) not in map(type, values))
            ]
            return made
        polars = _library("polars")
        return columns if polars is None else polars.DataFrame(columns, strict=False)
    except (ValueError, MemoryError):
        raise
    except Exception as error:
        raise ValueError(f"the frame cannot be made: {type(error).__name__}: {error}") from None


def without_gaps(made: Any) -> list[str]:
    """The columns of a result of `frame` in which a NaN is a NaN, and not pandas' mark of a missing value."""
    return list(vars(made).get("_isthmus_without_gaps", ()))


def _library(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError:
        return None


class _Restorer:
    def __init__(self, pandas: Any) -> None:
        self._pandas = pandas
        self._numpy = importlib.import_module("numpy")

    def frame(self, columns: dict[str, Any], types: dict[str, Any], axes: dict[str, Any] | None) -> Any:
        pandas, made = self._pandas, {}
        for name, values in columns.items():
            try:
                made[name] = self._series(values, types.get(name))
            except ValueError as error:
                raise ValueError(f"the column {name!r}: {error}") from None
        if axes is None:
            return pandas.DataFrame(made, copy=False)
        if "problem" in axes:
            raise ValueError(f"the frame cannot return from Swift, because {axes['problem']}")
        count = next(map(len, made.values()), axes["count"])
        levels = []
        for level in axes["rows"]:
            if level.get("column") in made:
                is_untouched = level["column"] in types
                levels.append(
                    self._index(made.pop(level["column"]), level["name"], is_untouched and level["freq"])
                )
            elif "column" not in level and count == axes["count"]:
                levels.append(self._whole(level))
        result = pandas.DataFrame(made, index=pandas.RangeIndex(count), copy=False)
        if levels:
            result.index = levels[0] if len(levels) == 1 else pandas.MultiIndex.from_arrays(levels)
        result.columns = self._titles(list(made), self._whole(axes["columns"]))
        result.attrs.update(axes.get("attrs", ()))
        if lost := axes.get("lost_attrs"):
            raise ValueError(
                f"a frame would return from Swift without its attrs {', '.join(lost)}, which are not of "
                "basic types: pass them beside the frame"
            )
        return result

    def _titles(self, names: list[str], before: Any) -> Any:
        """Swift knows the names of columns only as text."""
        titles = {str(title): title for title in before}
        if names == list(titles):
            return before
        return self._pandas.Index([titles.get(name, name) for name in names], name=before.name)

    def _whole(self, about: dict[str, Any]) -> Any:
        if "start" in about:
            return self._pandas.RangeIndex(about["start"], about["stop"], about["step"], name=about["name"])
        return self._index(self._series(about["values"], about["type"]), about["name"], about["freq"])

    def _index(self, series: Any, name: Any, freq: Any) -> Any:
        index = self._pandas.Index(series, dtype=series.dtype, name=name, tupleize_cols=False)
        try:
            return type(index)(index, freq=freq) if freq else index
        except ValueError:
            # The name of a frequency does not have its holidays. The labels themselves are exact.
            return index

    def _series(self, values: Any, about: dict[str, Any] | None) -> Any:
        pandas = self._pandas
        if about is not None:
            array = self._array(values, about)
            return pandas.Series(array, dtype=array.dtype, copy=False)
        if type(values) is not list:
            return pandas.Series(values if values.ndim == 1 else list(values), copy=False)
        # pandas would make floats of these integers.
        kinds = set(map(type, values))
        if kinds == {int, type(None)}:
            is_signed = all(value is None or value < 1 << 63 for value in values)
            return self._series(values, {"kind": "masked", "name": "Int64" if is_signed else "UInt64"})
        if kinds == {float, type(None)} and any(one is not None and math.isnan(one) for one in values):
            return self._series(values, {"kind": "masked", "name": "Float64"})
        is_rounded = {int, float} <= kinds and any(type(one) is int and float(one) != one for one in values)
        return pandas.Series(values, dtype=object if is_rounded else None)

    def _array(self, values: Any, about: dict[str, Any]) -> Any:
        pandas, kind = self._pandas, about["kind"]
        if kind == "masked":
            return self._masked(values, pandas.api.types.pandas_dtype(about["name"]))
        if kind == "string":
            missing = {"na_value": self._numpy.nan} if about["nan"] else {}
            return pandas.array(values, pandas.StringDtype(about["storage"], **missing))
        if kind == "objects":
            return self._objects(values, about["rows"])
        if kind == "category":
            return pandas.Categorical.from_codes(about["codes"], self._whole(about["of"]), about["ordered"])
        if kind == "zoned":
            zone = timezone(about["zone"]) if isinstance(about["zone"], timedelta) else about["zone"]
            return pandas.array(about["times"]).tz_localize("UTC").tz_convert(zone)
        if kind == "period":
            return pandas.arrays.PeriodArray(about["ordinals"], dtype=about["name"])
        if kind == "interval":
            return pandas.arrays.IntervalArray.from_arrays(*map(self._whole, about["ends"]), about["closed"])
        if kind == "sparse":
            return pandas.arrays.SparseArray(about["values"], fill_value=about["fill"])
        if kind == "arrow":
            return pandas.arrays.ArrowExtensionArray(_arrow_column(about["stream"]))
        raise ValueError(
            f"{about.get('what', kind)} cannot return from Swift as it was: convert the column before, or "
            "set or remove it in Swift"
        )

    def _masked(self, values: Any, dtype: Any) -> Any:
        numpy = self._numpy
        missing = numpy.zeros(len(values), bool)
        if type(values) is list:
            missing[:] = [value is None for value in values]
            values = [0 if value is None else value for value in values]
        return dtype.construct_array_type()(numpy.asarray(values, dtype.numpy_dtype), missing)

    def _objects(self, values: list[Any], rows: dict[str, list[int]]) -> Any:
        missing = {"nan": self._numpy.nan, "<NA>": self._pandas.NA, "NaT": self._pandas.NaT}
        makers: dict[str, Any] = {"tuple": tuple, "set": set, "frozenset": frozenset}
        array = self._numpy.fromiter(values, object, len(values))
        for kind, numbers in rows.items():
            for row in numbers:
                array[row] = missing[kind] if kind in missing else makers[kind](values[row])
        return array


def _arrow_column(stream: bytes) -> Any:
    arrow = importlib.import_module("pyarrow")
    # Older ones run pickles that they find in a stream (CVE-2023-47248).
    if int(arrow.__version__.partition(".")[0]) < 15:
        raise ValueError("a column of Arrow needs pyarrow 15 or later to return from Swift")
    column = arrow.ipc.open_stream(stream).read_all().column(0)
    column.validate(full=True)
    return column
