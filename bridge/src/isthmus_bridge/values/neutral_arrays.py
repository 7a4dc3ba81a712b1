"""The content of the extension for n-dimensional arrays in neutral values: a head, and the elements."""

from __future__ import annotations

import math
import re
import struct
from typing import Any

__all__ = ["NeutralArray", "elements", "head", "padded", "read", "read_padded"]

_DTYPE = re.compile(
    r"[<>|](?:b1|[iu][1248]|f(?:2|4|8|16)|c(?:8|16|32)|(?P<text>[SVU])(?P<size>[1-9][0-9]{0,9})"
    r"|[mM]8(?:\[(?:[1-9][0-9]{0,8})?(?:Y|M|W|D|h|m|s|ms|us|ns|ps|fs|as)\])?)",
    re.ASCII,
)
_DIMENSIONS_MAX = 64
_ELEMENT_BYTES_MAX = 1 << 30
#: Smaller arrays do not travel in shared memory, and are quickly copied.
VIEW_BYTES_MIN = 1 << 20
#: Enough for every numeric type, and for vector loads.
_ALIGNMENT = 64


class NeutralArray:
    """An n-dimensional array, used if NumPy is not installed.

    `dtype` is as in NumPy's array interface; C order.

    This is not a dataclass, because that would add 5 ms to the start of each executor.
    """

    __slots__ = ("data", "dtype", "shape")

    def __init__(self, dtype: str, shape: tuple[int, ...], data: bytes) -> None:
        self.dtype = dtype
        self.shape = shape
        self.data = data

    def _key(self) -> tuple[str, tuple[int, ...], bytes]:
        return self.dtype, self.shape, self.data

    def __eq__(self, other: object) -> bool:
        return self._key() == other._key() if isinstance(other, NeutralArray) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._key())

    def __repr__(self) -> str:
        return f"NeutralArray(dtype={self.dtype!r}, shape={self.shape}, {len(self.data)} bytes)"


def _array_bytes(dtype: str, shape: tuple[int, ...]) -> int:
    """The size of an array in bytes. Raises ValueError if the array is impossible, with or without NumPy."""
    match = _DTYPE.fullmatch(dtype)
    if match is None:
        raise ValueError("no such dtype")
    size = int(match["size"] or dtype[2:].partition("[")[0]) * (4 if match["text"] == "U" else 1)
    if size > _ELEMENT_BYTES_MAX:
        raise ValueError(f"elements of {size} bytes, at most {_ELEMENT_BYTES_MAX}")
    if len(shape) > _DIMENSIONS_MAX:
        raise ValueError(f"{len(shape)} dimensions, at most {_DIMENSIONS_MAX}")
    # Like NumPy, ignore dimensions of length 0 here.
    if size * math.prod(length for length in shape if length) >= 1 << 63:
        raise ValueError("the shape is impossible")
    return size * math.prod(shape)


def head(dtype: str, shape: tuple[int, ...], size: int) -> bytes:
    """The bytes before the elements, which have `size` bytes. Raises `ValueError` for an impossible array."""
    try:
        expected = _array_bytes(dtype, shape)
    except ValueError as error:
        raise ValueError(f"an array of dtype {dtype!r} has no neutral form ({error})") from None
    if expected != size:
        raise ValueError(f"an array of {size} bytes whose dtype and shape need {expected}")
    name = dtype.encode("ascii")
    return bytes((len(name),)) + name + bytes((len(shape),)) + struct.pack(f"<{len(shape)}Q", *shape)


def padded(plain: bytes, size: int, position: int) -> bytes:
    """The head of a padded array, from its `plain` one. The extension begins at `position` of the value."""
    count = -(position + 7 + len(plain)) % _ALIGNMENT
    if 1 + count + len(plain) + size >= 1 << 32:
        # The long form of a length has 5 more bytes, and is only valid for lengths that need it.
        count = (count - 5) % _ALIGNMENT + _ALIGNMENT
    return bytes((count,)) + bytes(count) + plain


def read_padded(body: memoryview) -> Any:
    """Like `read` for a padded array, which is a view if the memory is writable and really aligned."""
    rest = body[1 + body[0] :] if body else body
    if not body.readonly:
        view = read(rest, is_aligned=True)
        if isinstance(view, NeutralArray) or view.flags.aligned:
            return view
    return read(rest)


def elements(array: Any, numpy: Any) -> bytes | memoryview:
    """The bytes of a NumPy array in C order. They are copied only if they are not in this order already."""
    if type(array) is numpy.ndarray and array.flags.c_contiguous and array.nbytes:
        return memoryview(array.reshape(-1).view(numpy.uint8))
    copied: bytes = array.tobytes(order="C")
    return copied


def read(body: memoryview, *, is_aligned: bool = False) -> Any:
    """A writable NumPy array, or a `NeutralArray` if NumPy is not installed. Raises `ValueError`.

    The elements are copied, unless `is_aligned` says that they are aligned in a writable `body`.
    """
    try:
        name_end = 1 + body[0]
        dtype = str(body[1:name_end], "ascii")
        dimensions = body[name_end]
        data_start = name_end + 1 + 8 * dimensions
        shape = struct.unpack(f"<{dimensions}Q", body[name_end + 1 : data_start])
    except (IndexError, struct.error, UnicodeDecodeError):
        raise ValueError("the head of an array in a neutral value is cut short") from None
    data = body[data_start:]
    try:
        expected = _array_bytes(dtype, shape)
        if expected != len(data):
            raise ValueError(f"{len(data)} bytes instead of {expected}")
        try:
            import numpy as np
        except ImportError:
            return NeutralArray(dtype, shape, bytes(data))
        flat = np.frombuffer(data, np.uint8)
        return (flat if is_aligned else flat.copy()).view(np.dtype(dtype)).reshape(shape)
    except (TypeError, ValueError) as error:
        raise ValueError(f"array of dtype {dtype!r} and shape {shape} in a neutral value: {error}") from None
