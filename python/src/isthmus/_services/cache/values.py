"""Encodes and decodes the keys and values of caches.

A value is its codec, the length of a padding, the padding, and the payload. The padding aligns the elements
of a large array, so that readers can use them in shared memory.
"""

from __future__ import annotations

import pickle
import struct
import sys
from collections.abc import Callable
from typing import Any, Final

from isthmus_bridge.pickles import mapped, pickling
from isthmus_bridge.values import neutral, neutral_arrays
from isthmus_bridge.values.both_forms import with_neutral_form
from isthmus_bridge.values.exactness import is_exact

from ..._base.interrupts import raise_if_from_handler
from ..._protocol.wire import NEUTRAL, PICKLE
from ...errors import MessageTooLarge, NotSerializable, pickling_error
from ..codec import Codec, decode
from . import limits
from .units import Bytes, Encoded

#: A pickle with out-of-band buffers: their number, the size of each part, and the parts, each aligned.
_WITH_BUFFERS: Final = 4
_ALIGNMENT: Final = 64
_NEUTRAL_HEAD: Final = bytes((NEUTRAL, 0))
_PICKLE_HEAD: Final = bytes((PICKLE, 0))
#: MessagePack's extension with a length of 32 bits, and the type of arrays.
_EXTENSION: Final = struct.Struct(">BIB")
_LONG_EXTENSION, _ARRAY = 0xC9, 1
_IMMUTABLE: Final = frozenset({type(None), bool, int, float, str, bytes})


def encode_key(key: object) -> bytes:
    """Raises `TypeError` and `ValueError`."""
    if not isinstance(key, str):
        raise TypeError(f"a key of a cache is a string, not {type(key).__name__}: use str() or repr() of it")
    try:
        encoded = key.encode()
    except UnicodeEncodeError:
        raise ValueError(f"the key is not valid Unicode: {key[:100]!r}") from None
    if len(encoded) > limits.CACHE_KEY_BYTES_MAX:
        raise ValueError(
            f"the key has {len(encoded)} bytes, and at most {limits.CACHE_KEY_BYTES_MAX} are allowed: "
            "use its hash"
        )
    return encoded


def encode_value(value: Any, codec: Codec) -> Encoded:
    """Raises `NotSerializable` and `MessageTooLarge`."""
    try:
        parts = _parts(value, codec)
    except Exception as error:
        raise_if_from_handler(error)
        raise NotSerializable(f"the value cannot be encoded: {error}") from pickling_error(error)
    size = sum(map(len, parts))
    if size < limits.CACHE_LARGE_BYTES_MIN:
        return b"".join(parts)
    if size > limits.CACHE_VALUE_BYTES_MAX:
        raise MessageTooLarge(
            f"the value takes {size} bytes, and at most {limits.CACHE_VALUE_BYTES_MAX} are allowed. Nothing "
            "was sent. Store it in parts"
        )
    return parts


def _parts(value: Any, codec: Codec) -> list[Bytes]:
    if codec == "neutral":
        return _neutral_parts(value)
    # Large arrays inside of other values are read in place only from a pickle.
    if codec is None and (is_exact(value, large_arrays=False) or _is_simple_array(value)):
        try:
            return _neutral_parts(value)
        except (neutral.NeutralError, ValueError):
            # A huge integer, text that is not valid Unicode, or an unusual dtype.
            pass
    with mapped.copied():
        data, buffers = pickling.dump(value)
    if not buffers:
        return [_PICKLE_HEAD, data if codec else with_neutral_form(value, data)]
    contents: list[Bytes] = [data, *(buffer.raw() for buffer in buffers)]
    head = struct.pack(f"<BxI{len(contents)}Q", _WITH_BUFFERS, len(contents), *map(len, contents))
    parts: list[Bytes] = [head]
    end = len(head)
    for content in contents:
        padding = -end % _ALIGNMENT
        parts += (bytes(padding), content)
        end += padding + len(content)
    return parts


def _is_simple_array(value: Any) -> bool:
    """Whether it is a NumPy array that its dtype's name and its shape describe."""
    if type(value) is not getattr(sys.modules.get("numpy"), "ndarray", None):
        return False
    return not value.dtype.hasobject and value.dtype.names is None and value.dtype.metadata is None


def _neutral_parts(value: Any) -> list[Bytes]:
    if not _is_simple_array(value) or value.nbytes < limits.CACHE_LARGE_BYTES_MIN:
        return [_NEUTRAL_HEAD, neutral.pack(value, wide=False)]
    head = neutral_arrays.head(value.dtype.str, value.shape, value.nbytes)
    # A larger one is refused by its size.
    head = _EXTENSION.pack(_LONG_EXTENSION, min(len(head) + value.nbytes, 0xFFFFFFFF), _ARRAY) + head
    # Never empty, because readers take a padding as the sign that the array is aligned.
    padding = _ALIGNMENT - (2 + len(head)) % _ALIGNMENT
    elements = neutral_arrays.elements(value, sys.modules["numpy"])
    return [bytes((NEUTRAL, padding)) + bytes(padding) + head, elements]


def decode_value(data: Bytes) -> Any:
    """Raises whatever the unpickler raises. Arrays are writable, and writing changes only this copy."""
    codec = data[0]
    if codec == _WITH_BUFFERS:
        return _with_buffers(memoryview(bytearray(data) if isinstance(data, bytes) else data))
    payload = data[2 + data[1] :]
    if isinstance(payload, bytes):
        return decode(codec, payload)
    if codec == PICKLE:
        return pickle.loads(payload)
    if data[1] and payload[0] == _LONG_EXTENSION and payload[5] == _ARRAY:
        return neutral_arrays.read(memoryview(payload)[_EXTENSION.size :], is_aligned=True)
    return neutral.unpack(payload)


def _with_buffers(data: memoryview) -> Any:
    sizes = struct.unpack_from(f"<{struct.unpack_from('<I', data, 2)[0]}Q", data, 6)
    parts, end = [], 6 + 8 * len(sizes)
    for size in sizes:
        start = end + -end % _ALIGNMENT
        end = start + size
        parts.append(data[start:end])
    return pickle.loads(parts[0], buffers=parts[1:])


def near_form(value: Any, data: bytes) -> tuple[Any, Callable[[Any], Any] | None]:
    """What a near copy keeps, and what makes a value of that. Each reader gets a mutable value of its own."""
    if type(value) in _IMMUTABLE:
        return value, None
    if data[0] == NEUTRAL:
        # Unpickling is many times faster than the neutral decoder.
        return pickle.dumps(value, 5), pickle.loads
    return data, decode_value
