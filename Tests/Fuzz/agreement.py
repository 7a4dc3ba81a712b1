"""Check that Python decodes the lines of a corpus file in the same way as Swift.

    python3 Tests/Fuzz/agreement.py DECODER FILE

Each line contains an input and Swift's verdict, both in hex. The verdict is `refused`, `same`, or Swift's
encoding of the decoded value. Python must refuse the same inputs. For all others, it must decode the input
and Swift's encoding to the same value.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "bridge" / "src"), str(ROOT / "python" / "src")]

from isthmus._protocol import wire  # noqa: E402
from isthmus_bridge.values import columns, neutral  # noqa: E402

DECODERS = ("handshake", "frame", "record", "neutral", "column")


class NotForAClientError(Exception):
    """A record that clients never receive, so that Python decodes only its header."""


@dataclass(frozen=True)
class Dependency:
    """A placeholder for the value of a dependency."""

    number: int


def _read_neutral(data: bytes) -> object:
    value = neutral.unpack(data, dependency=Dependency)
    # Compare encoded values, in which NaN equals itself and 1 differs from 1.0.
    return neutral.pack(value, dependency=lambda found: getattr(found, "number", None))


def _read_column(data: bytes) -> object:
    return neutral.pack(columns.unpacked(data))


def _read_handshake(data: bytes) -> object:
    return repr(wire.decode_handshake(data))


def _read_record(data: bytes, offset: int = 0, used: int = 0) -> tuple[wire.Record, object]:
    found = wire.decode_record(data, offset, used)
    if found.type == wire.ACCEPTED:
        return found, wire.decode_accepted(data, found)
    if found.type == wire.STARTED:
        return found, wire.decode_attempts(data, found)
    if found.type == wire.OUTCOME:
        body = data[found.start : found.end]
        head, parts = wire.decode_outcome_head(body, 0)
        # Provide as many attachments as the payloads can need. Only the receiver of a message can check their
        # number.
        attachments = [b""] * (head.parts << 16)
        return found, (head, wire.decode_parts(body, parts, head.parts, attachments))
    raise NotForAClientError


def _read_frame(data: bytes) -> object:
    header = wire.decode_frame_header(data)
    offset, used, records = wire.FRAME_HEADER_BYTES, 0, []
    for _ in range(header.records):
        found, value = _read_record(data, offset, used)
        offset, used = found.end, used + found.attachments
        records.append((found, value))
    return header, records


READERS: dict[str, Callable[[bytes], object]] = {
    "handshake": _read_handshake,
    "frame": _read_frame,
    "record": _read_record,
    "neutral": _read_neutral,
    "column": _read_column,
}


def disagreement(decoder: str, line: str) -> str | None:
    """Describes the difference if Python decodes an input differently from Swift."""
    read = READERS[decoder]
    text, verdict = line.split()
    data = bytes.fromhex(text)
    value: Any
    try:
        value = read(data)
    except NotForAClientError:
        return None
    except (neutral.NeutralError, wire.WireError) as error:
        return None if verdict == "refused" else f"only Python refuses {text}: {error}"
    except Exception as error:
        return f"{type(error).__name__} at {text}: {error}"
    if verdict == "refused":
        return f"only Python reads {text}: {value!r:.200}"
    if verdict == "same":
        return None
    written = read(bytes.fromhex(verdict))
    return None if written == value else f"{text}: {value!r:.200} is {written!r:.200} when Swift wrote it"


if __name__ == "__main__":
    found = [disagreement(sys.argv[1], line) for line in Path(sys.argv[2]).read_text().splitlines()]
    problems = [text for text in found if text is not None]
    print("\n".join(problems))
    sys.exit(bool(problems))
