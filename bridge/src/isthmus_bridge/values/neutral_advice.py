"""What to do about a value that has no neutral form."""

from __future__ import annotations

from typing import Final

__all__ = ["advice"]

_LIST: Final = "make a list of it"
_PARTS: Final = "pass its `real` and `imag`"

#: By the top-level module and the name of a class or one of its bases, so that nothing has to be imported.
_BY_CLASS: Final = {
    "builtins.complex": _PARTS,
    "numpy.complexfloating": _PARTS,
    "numpy.floating": "convert it with `float`",
    "fractions.Fraction": "convert it with `float`",
    "datetime.time": "pass its `isoformat()`, or combine it with a date and a time zone",
    "polars.LazyFrame": "call its `collect()` first",
    "pyarrow.Scalar": "call its `as_py()`",
    "xarray.DataArray": "pass its `values`",
    "xarray.Dataset": "convert it with `to_dataframe()`",
}
_BY_ATTRIBUTE: Final = {
    "__dask_graph__": "call its `compute()` first",
    "toarray": "convert it with `toarray()`, or pass its parts as arrays",
    "__array__": "convert it with `numpy.asarray`",
    "keys": "make a dict of it",
    "__iter__": _LIST,
}
_OTHERWISE: Final = "convert it to numbers, strings, bytes, dates, lists, dicts, NumPy arrays or data frames"


def advice(value: object) -> str:
    """The end of the message."""
    kind = type(value)
    for base in kind.__mro__:
        found = _BY_CLASS.get(f"{str(base.__module__).partition('.')[0]}.{base.__name__}")
        if found is not None:
            return found
    return next((words for name, words in _BY_ATTRIBUTE.items() if hasattr(kind, name)), _OTHERWISE)
