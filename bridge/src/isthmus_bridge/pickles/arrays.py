"""Pickles large arrays and tensors so that their data is an out-of-band buffer.

NumPy does this itself only for contiguous arrays of numbers. Other arrays, and all tensors of PyTorch, would
be copied to a `bytes` object, into the pickle, and out of it again. Neither library is imported for this.
See also `mapped` for arrays in files, `strided` for views that repeat their data, and `arrow`.
"""

from __future__ import annotations

import copyreg
import importlib
import io
import math
import pickle
import sys
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.base.payload_limit import PAYLOAD_BYTES_MAX
from isthmus_bridge.pickles import mapped, strided

if TYPE_CHECKING:
    from collections.abc import Callable

    Reducers = dict[Any, Callable[[Any], Any]]

__all__ = [
    "dispatch_table",
    "dumps",
    "more_reducers",
    "reducer_of",
    "reducers",
    "spread",
    "tensor_of",
    "writable_bytes_max",
]

more_reducers: Final[list[Callable[[], Reducers]]] = []
"""Functions that give reducers for other libraries. They are asked again after each import."""

writable_bytes_max: Final[ContextVar[float]] = ContextVar("isthmus_writable_bytes_max", default=math.inf)
"""The copy of a larger array arrives read-only, as joblib promises."""

_modules: Final = sys.modules
_imported: Final = _modules.keys()
_WITH_REDUCERS: Final = ("numpy", "polars", "pyarrow", "distributed", "ray")
_registered: Final = copyreg.dispatch_table


class _Tables:
    """The reducers for the libraries that were imported and the classes that were registered at one time."""

    def __init__(self) -> None:
        libraries = [_modules.get(name) for name in ("numpy", "torch", "pyarrow", "polars")]
        # Another thread may be importing one, which then still lacks its classes.
        is_early = any(getattr(getattr(one, "__spec__", None), "_initializing", False) for one in libraries)
        self.modules = -1 if is_early else len(_modules)
        self.registered = _registered.copy()
        numpy, torch, pyarrow, polars = libraries
        own: Reducers = {
            getattr(numpy, "ndarray", None): _reduce_plain,
            getattr(numpy, "memmap", None): _reduce_subclass,
            getattr(numpy, "matrix", None): _reduce_subclass,
            getattr(_modules.get("numpy.rec") or numpy, "recarray", None): _reduce_subclass,
            getattr(_modules.get("numpy.ma"), "MaskedArray", None): _reduce_masked,
            getattr(torch, "Tensor", None): _reduce_tensor,
        }
        if pyarrow is not None or polars is not None:
            from isthmus_bridge.pickles import arrow

            own |= arrow.reducers()
        for more in more_reducers:
            own |= more()
        self.own = {kind: reduce for kind, reduce in own.items() if kind and kind not in self.registered}
        self.all = self.own | self.registered


_latest: Final[list[_Tables]] = []


def _tables() -> _Tables:
    if not _latest or _latest[0].modules != len(_modules) or _latest[0].registered != _registered:
        _latest[:] = [_Tables()]
    return _latest[0]


def dumps(value: Any, buffer_callback: Callable[[pickle.PickleBuffer], Any]) -> bytes:
    """Like `pickle.dumps` with protocol 5, and with the reducers of this module."""
    if _imported.isdisjoint(_WITH_REDUCERS):
        return pickle.dumps(value, 5, buffer_callback=buffer_callback)
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5, buffer_callback=buffer_callback)
    pickler.dispatch_table = _tables().all
    pickler.dump(value)
    return file.getvalue()


def dispatch_table() -> Reducers:
    """The reducers that `dumps` uses."""
    return _registered if _imported.isdisjoint(_WITH_REDUCERS) else _tables().all


def reducer_of() -> Callable[[type], Callable[[Any], Any] | None]:
    """A function that finds the reducer that `dumps` has for a type, besides those of `copyreg`."""
    return _tables().own.get


def reducers() -> Reducers:
    """The reducers that take a value apart for its hash. Those registered with `copyreg` take precedence."""
    return {
        getattr(sys.modules.get("numpy"), "ndarray", None): _reduce_array,
        getattr(sys.modules.get("torch"), "Tensor", None): _reduce_tensor,
        **copyreg.dispatch_table,
    }


class _Reduced:
    """Is pickled as these parts, which no reducer sees again."""

    def __init__(self, parts: Any) -> None:
        self._parts = parts

    def __reduce__(self) -> Any:
        return self._parts


def _reduce_plain(array: Any) -> Any:
    if array.base is not None and (in_file := mapped.reduced(array)) is not None:
        return in_file
    parts = array.__reduce_ex__(5) if array.nbytes < INLINE_BYTES_MAX else _reduce_array(array)
    if array.nbytes <= writable_bytes_max.get() or array.dtype.hasobject:
        return parts
    return mapped.frozen, (_Reduced(parts),)


def _reduce_subclass(array: Any) -> Any:
    """For the subclasses of NumPy that add no data. Their own pickles contain a copy."""
    numpy = _modules["numpy"]
    if type(array) is numpy.memmap and (in_file := mapped.reduced(array)) is not None:
        return in_file
    if array.nbytes < INLINE_BYTES_MAX and mapped.mapping_of(array) is None:
        return array.__reduce_ex__(5)
    return numpy.ndarray.view, (array.view(numpy.ndarray), type(array))


def _reduce_masked(array: Any) -> Any:
    if array.nbytes < INLINE_BYTES_MAX and mapped.mapping_of(array) is None:
        return array.__reduce_ex__(5)
    # Reading `fill_value` would fix the default, which may be too large for the type.
    kind: Any = type(array)
    make = partial(kind, fill_value=array._fill_value, hard_mask=array.hardmask)
    return make, (array.data, _modules["numpy.ma"].getmask(array))


def _reduce_array(array: Any) -> Any:
    if array.nbytes >= INLINE_BYTES_MAX and not array.flags.forc and (view := strided.reduced(array)):
        return view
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
        # The array is writable, repeats its data along an axis, and has gaps along another.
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
    if not is_plain:
        return tensor.__reduce_ex__(5)
    size, stored = tensor.numel() * tensor.element_size(), tensor.untyped_storage().nbytes()
    if size < INLINE_BYTES_MAX <= stored:
        # The pickle of a slice would have the whole storage.
        return tensor.detach().clone().requires_grad_(tensor.requires_grad).__reduce_ex__(5)
    if size < INLINE_BYTES_MAX or size > stored:
        # Windows that overlap stay views of their storage.
        return tensor.__reduce_ex__(5)
    axes, back = _memory_order(tensor.stride())
    dense = tensor.detach().permute(axes).contiguous()
    try:
        # As bytes, because NumPy lacks some of the types, such as bfloat16.
        data = dense.view(-1).view(torch.uint8).numpy()
    except RuntimeError:
        # This build of PyTorch does not work with the installed NumPy.
        return tensor.__reduce_ex__(5)
    if data.nbytes > writable_bytes_max.get():
        # PyTorch has no read-only tensors.
        data = _Reduced(data.__reduce_ex__(5))
    return tensor_of, (data, tensor.dtype, tuple(dense.shape), back, tensor.requires_grad)


def tensor_of(data: Any, dtype: Any, shape: tuple[int, ...], axes: list[int], requires_grad: bool) -> Any:
    """Create a tensor that uses the memory of `data`, an array of bytes."""
    tensor = importlib.import_module("torch").from_numpy(data).view(dtype).view(shape).permute(axes)
    return tensor.detach().requires_grad_(requires_grad)
