"""Pickles large arrays and tensors so that their data is an out-of-band buffer.

NumPy does this itself only for contiguous arrays of numbers. Other arrays, and all tensors of PyTorch, would
be copied to a `bytes` object, into the pickle, and out of it again. Neither library is imported for this.
"""

from __future__ import annotations

import copyreg
import importlib
import io
import pickle
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge._limits import INLINE_BYTES_MAX
from isthmus_bridge.payload_limit import PAYLOAD_BYTES_MAX

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["dumps", "reducers", "spread", "tensor_of"]


def dumps(value: Any, buffer_callback: Callable[[pickle.PickleBuffer], Any]) -> bytes:
    """Like `pickle.dumps` with protocol 5, and with the reducers of this module."""
    if "numpy" not in sys.modules:
        return pickle.dumps(value, 5, buffer_callback=buffer_callback)
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5, buffer_callback=buffer_callback)
    pickler.dispatch_table = reducers()
    pickler.dump(value)
    return file.getvalue()


def reducers() -> dict[Any, Callable[[Any], Any]]:
    """The reducers by type. Those that the program has registered with `copyreg` take precedence."""
    return {
        getattr(sys.modules.get("numpy"), "ndarray", None): _reduce_array,
        getattr(sys.modules.get("torch"), "Tensor", None): _reduce_tensor,
        **copyreg.dispatch_table,
    }


def _reduce_array(array: Any) -> Any:
    if not INLINE_BYTES_MAX <= array.nbytes <= PAYLOAD_BYTES_MAX or array.dtype.hasobject:
        return array.__reduce_ex__(5)
    if array.dtype.kind in "mM":
        # The buffer protocol has no format for times.
        return type(array).view, (array.view("i8"), array.dtype)
    if array.dtype.names is not None:
        # Its fields may be times too.
        return type(array).view, (array.view(f"V{array.itemsize}"), array.dtype)
    if array.flags.forc:
        return array.__reduce_ex__(5)
    if any(not step and length > 1 for step, length in zip(array.strides, array.shape, strict=True)):
        # The array repeats its data along an axis, as Dask's constant arrays do.
        first = tuple(slice(None if step else 1) for step in array.strides)
        return spread, (array[first].copy(), array.shape)
    axes, back = _memory_order(array.strides)
    if array.transpose(axes).flags.c_contiguous:
        return type(array).transpose, (array.transpose(axes), back)
    return array.copy().__reduce_ex__(5)


def _memory_order(strides: tuple[int, ...]) -> tuple[list[int], list[int]]:
    """The axes from the largest stride to the smallest, and the permutation that undoes this order."""
    axes = sorted(range(len(strides)), key=lambda axis: -strides[axis])
    return axes, [axes.index(axis) for axis in range(len(axes))]


def spread(once: Any, shape: tuple[int, ...]) -> Any:
    """Create a writable array of this shape by repeating `once`."""
    import numpy as np

    return np.broadcast_to(once, shape).copy()


def _reduce_tensor(tensor: Any) -> Any:
    torch = sys.modules["torch"]
    is_plain = (
        tensor.is_cpu
        and tensor.layout is torch.strided
        and not (tensor.is_quantized or tensor.is_nested or tensor.is_conj() or tensor.is_neg())
        and not (vars(tensor) or any(getattr(tensor, "names", ())) or 0 in tensor.stride())
    )
    if not is_plain or tensor.numel() * tensor.element_size() < INLINE_BYTES_MAX:
        return tensor.__reduce_ex__(5)
    axes, back = _memory_order(tensor.stride())
    dense = tensor.detach().permute(axes).contiguous()
    try:
        # As bytes, because NumPy lacks some of the types, such as bfloat16.
        data = dense.view(-1).view(torch.uint8).numpy()
    except RuntimeError:
        # This build of PyTorch does not work with the installed NumPy.
        return tensor.__reduce_ex__(5)
    return tensor_of, (data, tensor.dtype, tuple(dense.shape), back, tensor.requires_grad)


def tensor_of(data: Any, dtype: Any, shape: tuple[int, ...], axes: list[int], requires_grad: bool) -> Any:
    """Create a tensor that uses the memory of `data`, an array of bytes."""
    tensor = importlib.import_module("torch").from_numpy(data).view(dtype).view(shape).permute(axes)
    return tensor.detach().requires_grad_(requires_grad)
