"""Sends code that is too large to be part of each stored function. The scheduler keeps it once."""

from __future__ import annotations

import threading
import weakref
from typing import Final

from .._protocol import service_records as records
from .._protocol import wire
from .._session.threads.engine import Engine
from . import limits
from .call import Call
from .handle import calls_in, packed

#: The scheduler keeps the latest code of a session for as long as that session lives.
_sent: Final[weakref.WeakKeyDictionary[Engine, bytes]] = weakref.WeakKeyDictionary()
_sending: Final = threading.RLock()


def payload_of(engine: Engine, codec: int, code: bytes, digest: bytes) -> tuple[int, bytes]:
    """The codec and the bytes that a function has for this code. Its definition must be sent after this."""
    if len(code) <= limits.INLINE_CODE_BYTES_MAX:
        return codec, code
    name = digest[:16].hex()
    with _sending:
        if _sent.get(engine) != digest:
            calls = calls_in(engine, is_of_task=False)
            for offset in range(0, len(code), limits.CODE_PIECE_BYTES):
                head = records.call_body("code", "put", name, packed({"offset": offset, "size": len(code)}))
                piece = records.payload(codec, code[offset : offset + limits.CODE_PIECE_BYTES])
                calls.send(Call(calls, head + piece, "this client's files"))
            _sent[engine] = digest
    return wire.RAW, name.encode()
