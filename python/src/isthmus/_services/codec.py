"""Encodes and decodes the values of messages, for every transport."""

from __future__ import annotations

import pickle
from typing import Any, Final, Literal, TypeAlias

from isthmus_bridge.pickles.pickling import dump_by_value
from isthmus_bridge.values import neutral
from isthmus_bridge.values.both_forms import with_neutral_form
from isthmus_bridge.values.exactness import is_exact

from .._base.interrupts import raise_if_from_handler
from .._protocol.wire import NEUTRAL, PICKLE
from ..errors import MessageTooLarge, NotSerializable, pickling_error
from . import limits

#: The argument `codec` of a queue or a topic. None chooses for each value.
Codec: TypeAlias = Literal["neutral", "pickle"] | None

#: MessagePack's markers of bytes and of text with a length of 8 bits.
_SHORT_BYTES, _SHORT_TEXT = 0xC4, 0xD9
#: The marker of an extension, such as the context of hooks.
_EXTENSION: Final = b"\xc8"
_SHORT_BYTES_HEADS: Final = tuple(bytes((_SHORT_BYTES, length)) for length in range(256))


def check_codec(codec: object) -> None:
    """Raise `ValueError` unless this is a `Codec`."""
    if codec not in (None, "neutral", "pickle"):
        raise ValueError(f'codec is "neutral", "pickle" or None, not {codec!r}')


def encode(value: Any, codec: Codec) -> tuple[int, bytes]:
    """The number of the codec, and the bytes. Raises `NotSerializable` and `MessageTooLarge`."""
    if type(value) is bytes and len(value) < 256 and codec != "pickle":
        return NEUTRAL, _SHORT_BYTES_HEADS[len(value)] + value
    try:
        number, data = _encode(value, codec)
    except Exception as error:
        raise_if_from_handler(error)
        raise NotSerializable(f"the message cannot be encoded: {error}") from pickling_error(error)
    if len(data) > limits.MESSAGE_BYTES_MAX:
        raise MessageTooLarge(
            f"the message takes {len(data)} bytes, more than message_bytes_max ({limits.MESSAGE_BYTES_MAX} "
            "bytes). Nothing was sent. Write the data to a file or a database, and send where it is"
        )
    return number, data


def _encode(value: Any, codec: Codec) -> tuple[int, bytes]:
    if codec == "neutral":
        # Programs in other languages read this as plain MessagePack.
        return NEUTRAL, neutral.pack(value, labels=False, wide=False)
    if codec == "pickle":
        return PICKLE, dump_by_value(value)
    if is_exact(value):
        try:
            return NEUTRAL, neutral.pack(value, wide=False)
        except neutral.NeutralError:
            # A huge integer, or text that is not valid Unicode.
            pass
    return PICKLE, with_neutral_form(value, dump_by_value(value))


def decode(codec: int, data: bytes) -> Any:
    """The value of a payload; the bytes themselves for a raw one. Raises whatever the unpickler raises."""
    if codec == NEUTRAL:
        if len(data) > 1 and data[1] == len(data) - 2:
            if data[0] == _SHORT_BYTES:
                return data[2:]
            if data[0] == _SHORT_TEXT:
                return data[2:].decode()
        if data[:1] == _EXTENSION:
            from isthmus_bridge.values import envelopes

            return envelopes.unpack_rest(data)
        return neutral.unpack(data)
    return pickle.loads(data) if codec == PICKLE else data
