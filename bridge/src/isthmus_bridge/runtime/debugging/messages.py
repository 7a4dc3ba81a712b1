"""The messages between executor and client, as in `DebugMessage.swift`."""

from __future__ import annotations

import struct
from typing import Final

STACK_REQUEST, STACK = 1, 2
PAUSED, STEPPING, CONTINUED, PROMPT, SOURCE_REQUEST, ANSWER, REFUSED = range(5, 12)

SERVICE: Final = "debugging"
TEXT_CHARACTERS_MAX: Final = 200_000
"""More than a person reads. In UTF-8 it stays below 1 MiB, so a message does not hold up results."""

_HEAD: Final = struct.Struct("<BQQI4xQ")


class Unanswered(BaseException):
    """Nobody answers the debugger, for the reason in the message. pdb would catch an `Exception`."""


def encode(kind: int, attempt: tuple[int, int, int], number: int, text: str) -> bytes:
    """A message. A text that is too long loses its middle, and says so."""
    if (excess := len(text) - TEXT_CHARACTERS_MAX) > 0:
        half = TEXT_CHARACTERS_MAX // 2
        text = f"{text[:half]}\n... {excess} characters left out ...\n{text[-half:]}"
    return _HEAD.pack(kind, *attempt, number) + text.encode("utf-8", "backslashreplace")


def decode(data: bytes) -> tuple[int, tuple[int, int, int], int, str]:
    """The arguments of `encode`."""
    kind, session, sequence, attempt, number = _HEAD.unpack_from(data)
    return kind, (session, sequence, attempt), number, data[_HEAD.size :].decode(errors="replace")
