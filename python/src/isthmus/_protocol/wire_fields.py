"""The smallest parts of the protocol: numbers, texts and named fields. `wire` builds records from them."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Mapping
from struct import Struct
from typing import Any, Final, TypeAlias

from .._base import limits
from ..errors import LimitExceeded

Bytes: TypeAlias = bytes | bytearray | memoryview
FieldValue: TypeAlias = bool | int | float | str | bytes

_FIELD = Struct("<BBHI")
_SCALARS: Final = {1: Struct("<Q"), 2: Struct("<q"), 3: Struct("<d"), 6: Struct("<B")}


class WireError(Exception):
    """The data is malformed. The message says what was wrong, but never contains the data itself."""


def unpack(layout: Struct, data: Bytes, offset: int, what: str) -> tuple[Any, ...]:
    """Unpack numbers at `offset`. Raises `WireError` with the name `what` if the data is too short."""
    try:
        return layout.unpack_from(data, offset)
    except struct.error:
        raise WireError(
            f"{what} at byte {offset}: {layout.size} bytes wanted, {max(0, len(data) - offset)} left"
        ) from None


def bytes_at(data: Bytes, offset: int, length: int, what: str) -> Bytes:
    """The bytes at `offset`. Raises `WireError` like `unpack`."""
    if offset + length > len(data):
        raise WireError(f"{what} at byte {offset}: {length} bytes wanted, {len(data) - offset} left")
    return data[offset : offset + length]


def text_at(data: Bytes, offset: int, length: int, what: str) -> str:
    """The text at `offset`. Raises `WireError` like `unpack`."""
    try:
        return bytes(bytes_at(data, offset, length, what)).decode()
    except UnicodeDecodeError:
        raise WireError(f"{what} is not UTF-8") from None


def check_text(what: str, text: str) -> None:
    """Raise `ValueError` unless a field can hold the text. A peer would end the session as malformed."""
    try:
        size = len(text.encode())
    except UnicodeEncodeError as error:
        raise ValueError(f"{what} is not valid Unicode: it contains {text[error.start]!r}") from None
    if size > limits.FIELD_VALUE_BYTES_MAX:
        raise LimitExceeded(
            f"{what} takes {size} bytes, more than field_value_bytes_max "
            f"({limits.FIELD_VALUE_BYTES_MAX} bytes). Nothing was sent. Make it shorter"
        )


def encode_fields(fields: Mapping[str, FieldValue], mattering: Iterable[str] = ()) -> bytes:
    """Encode fields. A receiver that does not know one of those in `mattering` must refuse."""
    out = []
    for name, value in fields.items():
        number, data = _scalar(value)
        flags = 1 if name in mattering else 0
        encoded = name.encode("ascii")
        out.append(_FIELD.pack(flags, number, len(encoded), len(data)) + encoded + data)
    return b"".join(out)


def _scalar(value: FieldValue) -> tuple[int, bytes]:
    if isinstance(value, bool):
        return 6, bytes([value])
    if isinstance(value, int):
        return (2, _SCALARS[2].pack(value)) if value < 0 else (1, _SCALARS[1].pack(value))
    if isinstance(value, float):
        return 3, _SCALARS[3].pack(value)
    if isinstance(value, str):
        return 4, value.encode()
    return 5, bytes(value)


def decode_fields(data: Bytes, offset: int, count: int) -> tuple[dict[str, FieldValue], int]:
    """Decode `count` fields from `offset`. Returns them and the offset after them."""
    if count > limits.FIELDS_MAX:
        raise WireError(f"{count} fields, at most {limits.FIELDS_MAX}")
    fields: dict[str, FieldValue] = {}
    for _ in range(count):
        _, kind, name_length, length = unpack(_FIELD, data, offset, "field")
        offset += _FIELD.size
        if name_length > limits.FIELD_NAME_BYTES_MAX or length > limits.FIELD_VALUE_BYTES_MAX:
            raise WireError(f"field of {name_length} + {length} bytes is over the limit")
        name = text_at(data, offset, name_length, "field name")
        offset += name_length
        if name in fields:
            raise WireError(f"field {name} is there twice")
        fields[name] = _field_value(kind, data, offset, length, name)
        offset += length
    return fields, offset


def _field_value(kind: int, data: Bytes, offset: int, length: int, name: str) -> FieldValue:
    if kind == 4:
        return text_at(data, offset, length, f"field {name}")
    if kind == 5:
        return bytes(bytes_at(data, offset, length, f"field {name}"))
    scalar = _SCALARS.get(kind)
    if scalar is None:
        raise WireError(f"field {name} has the unknown type {kind}")
    if length != scalar.size:
        raise WireError(f"field {name} of type {kind} has {length} bytes")
    value: FieldValue = unpack(scalar, data, offset, f"field {name}")[0]
    return bool(value) if kind == 6 else value
