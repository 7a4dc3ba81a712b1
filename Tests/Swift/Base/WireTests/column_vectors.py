"""The vectors for packed columns (see make_vectors.py)."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from vector_bytes import Json


def columns() -> list[tuple[str, bytes, Json]]:
    """Name, bytes and elements of each case of column.json."""
    pack = struct.pack
    integers = b"\0" + pack("<3q", 1, -2, 2**63 - 1)
    halves = b"\1" + pack("<2d", 0.5, -0.0)
    texts = b"\3" + "größ".encode() + b"\0\0a"
    cases: list[tuple[str, bytes, Json]] = [
        ("integers", integers, [1, -2, 2**63 - 1]),
        ("floats", halves, [{"float": "0.5"}, {"float": "-0.0"}]),
        ("bools", b"\2\0\1\1", [False, True, True]),
        ("texts", texts, ["größ", "", "a"]),
        ("one text without characters", b"\3", [""]),
        ("bytes", b"\4" + pack("<4I", 3, 1, 0, 2) + b"a\0b", [{"bytes": h} for h in ("61", "", "0062")]),
        ("lists", b"\5" + pack("<3I", 2, 1, 2) + integers, [[1], [-2, 2**63 - 1]]),
        ("lists of one length", b"\5" + pack("<4I", 3, 1, 1, 1) + texts, [["größ"], [""], ["a"]]),
        ("empty lists", b"\5" + pack("<3I", 2, 0, 0) + b"\0", [[], []]),
        ("lists of lists", b"\5" + pack("<2I", 1, 1) + b"\5" + pack("<2I", 1, 1) + b"\2\1", [[[True]]]),
        (
            "some",
            b"\6" + pack("<I", 4) + b"\0\1\1\0" + halves,
            [None, {"float": "0.5"}, {"float": "-0.0"}, None],
        ),
        ("nothing", b"\6" + pack("<I", 2) + b"\0\0\0", [None, None]),
    ]
    keys = b"\3b\0a"
    maps = b"\7" + b"".join(pack("<I", len(part)) + part for part in (keys, halves, b"\2\1\0"))
    pairs = [[["b", {"float": "0.5"}], ["a", True]], [["b", {"float": "-0.0"}], ["a", False]]]
    cases.append(("maps", maps, [{"map": pair} for pair in pairs]))
    return cases
