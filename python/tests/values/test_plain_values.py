"""An executor converts small plain values itself, and must agree with the bridge's codec."""

from __future__ import annotations

import collections
import datetime as dt
import enum
import random

import isthmus
from isthmus_bridge.values import neutral

SCALARS = [
    None,
    True,
    False,
    -0.0,
    float("nan"),
    1e308,
    "",
    "a\0b",
    "\ufeffé",
    "e\u0301😀" * 90,
    b"",
    b"\xff" * 300,
]
SCALARS += [
    sign * (2**bits - less)
    for bits in (0, 5, 7, 8, 15, 16, 31, 32, 62)
    for less in (0, 1)
    for sign in (1, -1)
]
SCALARS += [2**63 - 1, -(2**63)]


def plain(chance, depth):
    kind = chance.randrange(3) if depth else 0
    if kind == 1:
        return [plain(chance, depth - 1) for _ in range(chance.choice([0, 2, 17 if depth == 1 else 1]))]
    if kind == 2:
        return {key: plain(chance, depth - 1) for key in chance.sample(["é", "e\u0301", "", "args"], 3)}
    return chance.choice(SCALARS)


def test_both_codecs_agree():
    def convert(values, others, encodings):
        import _isthmus

        others += [enum.IntEnum("Number", "one").one, [[]]]
        others[-1][0].append(others[-1])
        return (
            [_isthmus.pack_plain(value) for value in values],
            [_isthmus.unpack_plain(neutral.pack(value)) for value in values],
            [*map(_isthmus.pack_plain, others), *map(_isthmus.unpack_plain, encodings)],
        )

    chance = random.Random(1)
    values = [*SCALARS, *(plain(chance, 4) for _ in range(300))]
    values += [b"\xff" * (64 << 10), [bytes(4 << 10)] * 32, ["é" * (95 << 10)]]
    both = [2**63, {1: 2}, [dt.date(2020, 1, 1)], {"isthmus.actor": "", "about": ""}, bytes(192 << 10)]
    others = [*both, -(2**64), "\ud800", (1,), bytearray(1), collections.OrderedDict(), [0] * 10**5]
    malformed = [b"", b"\x92\x01", b"\x01\x01", b"\xa1\xff", b"\x91\xd6\x02\0\0\0\0"]
    with isthmus.Client(slots=1) as client:
        packed, unpacked, refused = client.submit(
            convert, values, others, [*map(neutral.pack, both), *malformed]
        ).result()
    assert repr([neutral.unpack(data) for data in packed]) == repr(unpacked) == repr(values)
    assert set(refused) == {None}
