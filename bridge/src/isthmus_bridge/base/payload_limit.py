"""The maximum size of a task's arguments or result in this process.

A value is copied once when it leaves a process. If there is no memory for the copy, the system kills some
process instead of reporting an error, so such a value is refused before.
"""

import os

from isthmus_bridge.base import machine

__all__ = ["ADVICE", "PAYLOAD_BYTES_MAX", "PROTOCOL_BYTES_MAX"]

_VARIABLE = "ISTHMUS_PAYLOAD_BYTES_MAX"
PROTOCOL_BYTES_MAX = 16 << 30
"""`payloadBytesMax` of the scheduler."""
_MEMORY_SHARE = 0.4
"""The value and its copy leave a fifth of the memory."""


def _limit() -> int:
    text = os.environ.get(_VARIABLE)
    if not text:
        return min(int(machine.memory_bytes() * _MEMORY_SHARE), PROTOCOL_BYTES_MAX)
    if not text.isdecimal() or not 0 < int(text) <= PROTOCOL_BYTES_MAX:
        raise ValueError(f"{_VARIABLE} is a number of bytes up to {PROTOCOL_BYTES_MAX}, not {text!r}")
    return int(text)


PAYLOAD_BYTES_MAX = _limit()
ADVICE = f"The environment variable {_VARIABLE} raises it, up to {PROTOCOL_BYTES_MAX >> 30} GiB"
