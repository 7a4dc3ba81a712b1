"""The field of a stream's entry that has the value: `msgpack`, `json`, `bytes` or `pickle`.

Whoever can write to Redis must not be able to run code in consumers, so pickles need `codec="pickle"`.
"""

from __future__ import annotations

import json
from typing import Any, Final

from ..._base.interrupts import raise_if_from_handler
from ..._protocol.wire import NEUTRAL, PICKLE
from ...errors import MessageTooLarge, NotSerializable
from .. import codec as shared
from .. import limits

_CODECS: Final = (None, "neutral", "json", "pickle")


def check_codec(codec: object) -> None:
    """Raise `ValueError` unless Redis has this codec."""
    if codec not in _CODECS:
        raise ValueError(f'codec is "neutral", "json", "pickle" or None, not {codec!r}')


def encode(value: Any, codec: Any) -> tuple[bytes, bytes]:
    """The field and its content. Raises `NotSerializable` and `MessageTooLarge`."""
    if type(value) is bytes and codec != "pickle":
        return b"bytes", _checked(value)
    if codec == "json":
        try:
            text = json.dumps(value, separators=(",", ":"), allow_nan=False)
        except (TypeError, ValueError, RecursionError) as error:
            raise NotSerializable(f"the message cannot be encoded as JSON: {error}") from error
        return b"json", _checked(text.encode())
    number, data = shared.encode(value, codec)
    if number == PICKLE and codec is None:
        raise NotSerializable(
            f"the message, a {type(value).__name__}, would not arrive as it is without a pickle. On Redis, "
            'pass codec="neutral" to send tuples as lists and objects as dicts, or pass '
            'codec="pickle" here and in the consumers if all who can write to Redis may run code in them'
        )
    return b"pickle" if number == PICKLE else b"msgpack", data


def _checked(data: bytes) -> bytes:
    if len(data) > limits.MESSAGE_BYTES_MAX:
        raise MessageTooLarge(
            f"the message takes {len(data)} bytes, more than message_bytes_max ({limits.MESSAGE_BYTES_MAX} "
            "bytes). Nothing was sent. Write the data to a file or a database, and send where it is"
        )
    return data


def decode(field: bytes, data: bytes, codec: Any) -> tuple[Any, str | None]:
    """The value and None; or, if it cannot be decoded, the bytes and the cause."""
    if field == b"bytes":
        return data, None
    if field == b"error":
        return b"", data.decode(errors="replace")
    if field == b"pickle" and codec != "pickle":
        return data, 'it is pickled, and its consumer has not asked for codec="pickle"'
    try:
        if field == b"json":
            return json.loads(data), None
        return shared.decode(PICKLE if field == b"pickle" else NEUTRAL, data), None
    except Exception as error:
        raise_if_from_handler(error)
        return data, f"{type(error).__name__}: {error}"
