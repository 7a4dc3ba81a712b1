"""A driver is a whole program, so its output is forwarded while it runs."""

from __future__ import annotations

import codecs
import re
import sys
from contextlib import suppress
from typing import Final

from ..._protocol import wire
from ..._values.outcomes import RawOutcome, decode

_STREAMS: Final = {wire.PART_STDOUT: "stdout", wire.PART_STDERR: "stderr"}
#: The beginning of an outcome's output that was too long.
_CUT: Final = rb"\[(\d+) bytes before this were not kept\]\n"
#: Begins with `isthmus_bridge.drivers.written.NOTICE`. The program's last line may lack its end.
_NOTICE: Final = rb"isthmus: (this driver [^\n]*)"


def notices(raw: RawOutcome) -> list[str]:
    """What the executor says about a driver, such as that files have stayed on its machine."""
    details, parts = decode(raw)
    if wire.REASONS[details.head.reason] == "dependencyFailed":
        return []
    errors = b"".join(bytes(payload.data) for kind, payload in parts if kind == wire.PART_STDERR)
    return [line.decode(errors="replace") for line in re.findall(_NOTICE, errors)]


class DriverOutput:
    """Prints each byte of one driver once."""

    def __init__(self) -> None:
        self.attempt = 0
        self.offsets = dict.fromkeys(_STREAMS, 0)
        self._decoders = {kind: codecs.getincrementaldecoder("utf-8")("replace") for kind in _STREAMS}

    def show(self, attempt: int, kind: int, offset: int, data: bytes) -> None:
        """Print what is new in this stretch of a stream."""
        if attempt > self.attempt:
            self.attempt, self.offsets = attempt, dict.fromkeys(_STREAMS, 0)
        shown = self.offsets[kind] - offset
        if attempt < self.attempt or shown >= len(data):
            return
        self.offsets[kind] = offset + len(data)
        gap = f"[{-shown} bytes before this were not kept]\n" if shown < 0 else ""
        stream = getattr(sys, _STREAMS[kind])
        # The stream may be closed or missing.
        with suppress(OSError, ValueError, AttributeError):
            stream.write(gap + self._decoders[kind].decode(data[max(shown, 0) :]))
            stream.flush()

    def finish(self, raw: RawOutcome) -> None:
        """Print the rest, which is in the outcome."""
        details, parts = decode(raw)
        for kind, payload in parts:
            if kind in _STREAMS:
                data = bytes(payload.data)
                offset, start = (int(cut[1]), cut.end()) if (cut := re.match(_CUT, data)) else (0, 0)
                self.show(details.head.attempt, kind, offset, data[start:])
