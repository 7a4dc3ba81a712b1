"""The content of arrays and data frames, without their layout in memory, which their pickles have."""

from __future__ import annotations

import sys
from typing import Any

__all__ = ["content"]


def content(value: Any) -> tuple[Any, ...] | None:
    """Simpler values that determine this one; None unless it is an array, a tensor or a table."""
    numpy: Any = sys.modules.get("numpy")
    if numpy is None:
        return None
    if type(value) is numpy.ndarray or type(value) is numpy.memmap:
        return _array(numpy, value)
    torch: Any = sys.modules.get("torch")
    if torch is not None and (found := _tensor(torch, value)) is not None:
        return found
    pandas: Any = sys.modules.get("pandas")
    if pandas is None or not type(value).__module__.startswith("pandas"):
        return None
    return _table(pandas, value)


def _array(numpy: Any, array: Any) -> tuple[Any, ...]:
    dtype = array.dtype
    if dtype.names is not None:
        # The bytes between the fields are arbitrary.
        return dtype, array.shape, *(array[name] for name in dtype.names)
    if dtype.hasobject or dtype.kind not in "biufcmMSUV" or not array.nbytes:
        return dtype, array.shape, array.ravel().tolist()
    return dtype.str, array.shape, memoryview(numpy.ascontiguousarray(array).reshape(-1).view("u1"))


def _tensor(torch: Any, value: Any) -> tuple[Any, ...] | None:
    """The pickle of a storage has its address. Tensors of other kinds are reduced to these."""
    kind = type(value)
    if kind is getattr(torch, "TypedStorage", None):
        return str(value.dtype), vars(value)["_untyped_storage"]
    if kind is getattr(torch, "UntypedStorage", None):
        return (torch.empty(0, dtype=torch.uint8, device=value.device).set_(value),)
    if kind is not getattr(torch, "Tensor", None) or value.layout is not torch.strided:
        return None
    if value.is_quantized or value.is_nested or value.is_meta:
        return None
    flat = value.detach().cpu().resolve_conj().resolve_neg().contiguous()
    data = flat.as_strided((flat.numel(),), (1,)).view(torch.uint8).numpy()
    return (
        str(value.dtype),
        tuple(value.shape),
        value.device.type,
        value.requires_grad,
        dict(vars(value)),
        data,
    )


def _table(pandas: Any, value: Any) -> tuple[Any, ...] | None:
    if isinstance(value, pandas.DataFrame):
        columns = (_column(pandas, column) for _, column in value.items())
        return value.columns, value.index, dict(value.attrs), *columns
    if isinstance(value, pandas.Series):
        return value.name, value.index, dict(value.attrs), _column(pandas, value)
    if isinstance(value, pandas.MultiIndex):
        return tuple(value.names), tuple(value.levels), tuple(value.codes)
    if isinstance(value, pandas.RangeIndex):
        return value.name, value.start, value.stop, value.step
    if isinstance(value, pandas.Index):
        return value.name, getattr(value, "freqstr", None), _column(pandas, value)
    return None


def _column(pandas: Any, column: Any) -> Any:
    dtype, values = column.dtype, column.array
    if not isinstance(dtype, pandas.api.extensions.ExtensionDtype):
        return column.to_numpy()
    if isinstance(dtype, pandas.CategoricalDtype):
        return dtype.categories, dtype.ordered, values.codes
    if isinstance(dtype, (pandas.DatetimeTZDtype, pandas.PeriodDtype)):
        return str(dtype), values.asi8
    if isinstance(dtype, pandas.IntervalDtype):
        return values.closed, _column(pandas, values.left), _column(pandas, values.right)
    if isinstance(dtype, pandas.StringDtype):
        return repr(dtype), dtype.storage, values.to_numpy(object, na_value=None)
    if isinstance(dtype, getattr(pandas, "ArrowDtype", ())):
        return repr(dtype), values.__arrow_array__().to_pylist()
    masked = pandas.arrays.IntegerArray, pandas.arrays.FloatingArray, pandas.arrays.BooleanArray
    if isinstance(values, masked):
        return str(dtype), values.isna(), values.to_numpy(dtype.numpy_dtype, na_value=dtype.type(0))
    return values
