"""The vectors for attempts that a worker or a client has to run (see make_vectors.py)."""

from __future__ import annotations

import struct

from vector_bytes import NOTHING, OTHER, REFERENCE, SESSION, Json, assign, attached, case, inline, record

PLAIN: dict[str, Json] = {
    "session": SESSION,
    "sequence": 5,
    "attempt": 1,
    "function": 1,
    "kind": "python",
    "resultCodec": "neutral",
    "mode": "process",
    "timeout_ms": 0,
    "grace_ms": 1000,
    "arguments": inline("neutral", b"\x92\x03\x04"),
    "dependencies": [],
    "rank": 0,
    "devices": 0,
    "counted": False,
    "predecessor": None,
}


def inner_assignments() -> list[Json]:
    """The cases of runInside.json."""
    worker = struct.pack("<Q", OTHER)
    plain = PLAIN | {"worker": OTHER}
    joined = plain | {
        "attempt": 1_001,
        "timeout_ms": 12_000,
        "arguments": attached("pickle", 1),
        "dependencies": [inline("neutral", b"\x2a"), attached("pickle")],
    }
    return [
        case("plain", record("runInside", worker + assign(plain)), plain),
        case(
            "with values", record("runInside", worker + assign(joined), attachments=3), joined, attachments=3
        ),
    ]


def assignments() -> list[Json]:
    """The cases of assign.json."""
    plain = PLAIN
    joined = plain | {
        "attempt": 2,
        "mode": "asyncio",
        "resultCodec": "pickle",
        "rank": -7,
        "timeout_ms": 30000,
        "arguments": attached("pickle", 2),
        "dependencies": [inline("neutral", b"\x2a"), attached("pickle"), NOTHING],
    }
    owner = joined | {"attempt": 3, "devices": 0x8000_0000_0000_0005, "counted": True}
    following = plain | {
        "predecessor": {"sequence": 4, "attempt": 2, "dependency": 1},
        "dependencies": [inline("neutral", b"\x2a"), NOTHING],
    }
    sharing = plain | {"devices": 2, "share": 250}
    actor = plain | {"mode": "actor", "concurrency": 3}
    keeping = actor | {"code": 0}
    referring = plain | {"dependencies": [REFERENCE, inline("raw", b"small"), REFERENCE]}
    return [
        case("plain", record("assign", assign(plain)), plain),
        case("joined", record("assign", assign(joined), attachments=4), joined, attachments=4),
        case(
            "with devices",
            record("assign", assign(owner), flags=3, attachments=4),
            owner,
            flags=3,
            attachments=4,
        ),
        case("of values that the worker has", record("assign", assign(referring)), referring),
        case("behind another", record("assign", assign(following), flags=4), following, flags=4),
        case("with a part of a device", record("assign", assign(sharing), flags=1), sharing, flags=1),
        case("an actor", record("assign", assign(actor)), actor),
        case("an actor that keeps its code", record("assign", assign(keeping)), keeping),
    ]
