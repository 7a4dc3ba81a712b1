"""Encodes and decodes lists whose elements have the same type in one step, because Python loops are slow."""

from __future__ import annotations

import functools
import itertools
import re
import struct
import sys
from array import array
from collections.abc import Callable, Sequence
from typing import Any

__all__ = ["SearchPause", "pack_alike", "read_run"]

_RUN_MIN = 4
"""The minimum number of consecutive elements in the same form for which a search for their end pays off."""

_INTEGERS_MIN = 16
"""Shorter sequences of integers in the same form are decoded one by one, together with the following ones."""

_BLOCKS = (1_024, 64)
"""If the integers of a list have different forms, the list is split into blocks of these sizes."""

_ONE = [bytes((marker,)) for marker in range(256)]

_SMALL = re.compile(rb"[\x00-\x7f\xe0-\xff]*")
_FLAGS = re.compile(rb"[\xc2\xc3]*")


def _codes(kinds: str) -> dict[int, str]:
    """Map each size to the type code of `array`. The available sizes depend on the machine."""
    return {array(kind).itemsize: kind for kind in kinds}


_UNSIGNED, _SIGNED = _codes("BHILQ"), _codes("bhilq")

_INTEGERS = (
    (1 << 7, 1 << 8, 0xCC, _UNSIGNED[1]),
    (1 << 8, 1 << 16, 0xCD, _UNSIGNED[2]),
    (1 << 16, 1 << 32, 0xCE, _UNSIGNED[4]),
    (1 << 32, 1 << 64, 0xCF, _UNSIGNED[8]),
    (-1 << 7, -1 << 5, 0xD0, _SIGNED[1]),
    (-1 << 15, -1 << 7, 0xD1, _SIGNED[2]),
    (-1 << 31, -1 << 15, 0xD2, _SIGNED[4]),
    (-1 << 63, -1 << 31, 0xD3, _SIGNED[8]),
)
"""The lower bound, the upper bound (exclusive), the marker, and the type code of the elements in an array."""

_RUNS = {marker: kind for _, _, marker, kind in _INTEGERS} | {0xCA: "f", 0xCB: "d"}

_TEXT_HEADS = [bytes((0xA0 | size,)) for size in range(32)] + [bytes((0xD9, size)) for size in range(32, 256)]
_BYTES_HEADS = [bytes((0xC4, size)) for size in range(256)]


def _write(out: bytearray, marker: int, kind: str, values: Sequence[Any]) -> None:
    """Write each value after its marker, in big-endian order."""
    numbers = array(kind, values)
    size = numbers.itemsize
    if sys.byteorder == "little":
        numbers.byteswap()
    data = numbers.tobytes()
    packed = bytearray(_ONE[marker]) * (len(values) * (size + 1))
    for place in range(size):
        packed[place + 1 :: size + 1] = data[place::size]
    out += packed


def pack_alike(out: bytearray, values: Sequence[Any], integer: Callable[[int], None]) -> bool:
    """Encode the elements of a list if they all have the same supported type. Returns false otherwise.

    `integer` encodes a single integer, and raises the error for one that is too large.
    """
    kinds = set(map(type, values))
    if len(kinds) != 1:
        return False
    kind = kinds.pop()
    if kind is float:
        _write(out, 0xCB, "d", values)
    elif kind is int:
        _integers(out, values, integer)
    elif kind is str:
        try:
            return _short(out, list(map(str.encode, values)), _TEXT_HEADS, 0xDA)
        except UnicodeEncodeError:
            return False
    elif kind is bytes:
        return _short(out, values, _BYTES_HEADS, 0xC5)
    elif kind is bool:
        out += bytes(values).translate(_BOOLS)
    else:
        return False
    return True


_BOOLS = bytes((0xC2, 0xC3)) + bytes(254)


def _integers(out: bytearray, values: Sequence[int], integer: Callable[[int], None]) -> None:
    lowest, highest = min(values), max(values)
    if lowest >= -1 << 5 and highest < 1 << 7:
        out += array("b", values).tobytes()
        return
    for begin, end, marker, kind in _INTEGERS:
        if lowest >= begin and highest < end:
            _write(out, marker, kind, values)
            return
    for size in _BLOCKS:
        if len(values) > size:
            for start in range(0, len(values), size):
                _integers(out, values[start : start + size], integer)
            return
    if lowest >= 0 and highest < 1 << 64:
        out += b"".join([_FORMS[value.bit_length()](value) for value in values])
        return
    for value in values:
        integer(value)


def _form(marker: int, form: str) -> Callable[[int], bytes]:
    return functools.partial(struct.Struct(f">B{form}").pack, marker)


_FORMS: list[Callable[[int], bytes]] = (
    [_ONE.__getitem__] * 8
    + [_form(0xCC, "B")]
    + [_form(0xCD, "H")] * 8
    + [_form(0xCE, "I")] * 16
    + [_form(0xCF, "Q")] * 32
)
"""Functions that encode a non-negative integer, by its number of bits."""


def _short(out: bytearray, values: Sequence[bytes], heads: list[bytes], medium: int) -> bool:
    """Encode texts or bytes objects. Returns false if there are long ones, to avoid copying these twice."""
    sizes = list(map(len, values))
    longest = max(sizes)
    if longest >= 1 << 16:
        return False
    if longest < len(heads):
        found = [heads[size] for size in sizes]
    else:
        found = [heads[size] if size < len(heads) else struct.pack(">BH", medium, size) for size in sizes]
    out += b"".join(itertools.chain.from_iterable(zip(found, values, strict=True)))
    return True


def read_run(data: memoryview, offset: int, most: int, into: list[Any]) -> int:
    """Decode up to `most` consecutive elements in the same form. Returns the offset after them.

    Decodes nothing if the sequence is too short, or if an element with another type follows.
    """
    marker = data[offset]
    if marker < 1 << 7 or marker >= 0xE0:
        small = array("b", _matching(_SMALL, data, offset, most))
        into.extend(small.tolist())
        return offset + len(small)
    if 0xA0 <= marker < 0xC0 or marker == 0xD9:
        return _texts(data, offset, most, into)
    if marker == 0xC4:
        return _blobs(data, offset, most, into)
    if marker in (0xC5, 0xDA):
        return _medium(data, offset, most, into)
    if marker in (0xC2, 0xC3):
        flags = _matching(_FLAGS, data, offset, most)
        into.extend([flag == 0xC3 for flag in flags])
        return offset + len(flags)
    kind = _RUNS.get(marker)
    if kind is None:
        return offset
    numbers = array(kind)
    size = numbers.itemsize + 1
    most = min(most, (len(data) - offset) // size)
    run, step = 0, _RUN_MIN
    while run < most:
        begin = offset + run * size
        markers = bytes(data[begin : begin + min(step, most - run) * size : size])
        same = len(markers) - len(markers.lstrip(_ONE[marker]))
        run += same
        if same < len(markers):
            break
        # Look at four times as many elements while all have this form.
        step *= 4
    if run < _RUN_MIN or (run < _INTEGERS_MIN <= most and marker >= 0xCC):
        return offset if marker < 0xCC else _mixed(data, offset, most, into)
    end = offset + run * size
    packed = bytes(data[offset:end])
    plain = bytearray(run * (size - 1))
    for place in range(size - 1):
        plain[place :: size - 1] = packed[place + 1 :: size]
    numbers.frombytes(plain)
    if sys.byteorder == "little":
        numbers.byteswap()
    into.extend(numbers.tolist())
    return end


def _matching(expression: re.Pattern[bytes], data: memoryview, offset: int, most: int) -> bytes:
    found = expression.match(data[offset : offset + most])
    assert found is not None, "the expression matches nothing as well"
    return found.group()


_BYTES_AT_ONCE = 4_096
"""The size of the block that is copied to search for short texts or bytes objects."""


def _mixed(data: memoryview, offset: int, most: int, into: list[Any]) -> int:
    """Decode some consecutive integers in any form."""
    block = bytes(data[offset : offset + 9 * _BLOCKS[1]])
    place, end = 0, len(block)
    for _ in range(min(most, _BLOCKS[1])):
        if place >= end:
            break
        marker = block[place]
        if marker < 1 << 7:
            into.append(marker)
            place += 1
        elif marker >= 0xE0:
            into.append(marker - 0x100)
            place += 1
        elif 0xCC <= marker <= 0xD3:
            following = place + 1 + (1 << (marker & 3))
            if following > end:
                break
            into.append(int.from_bytes(block[place + 1 : following], "big", signed=marker >= 0xD0))
            place = following
        else:
            break
    return offset + place


def _texts(data: memoryview, offset: int, most: int, into: list[Any]) -> int:
    """Decode consecutive texts of less than 256 bytes.

    Stops at invalid text, for which the caller raises an error.
    """
    block = bytes(data[offset : offset + _BYTES_AT_ONCE])
    place, end = 0, len(block)
    texts: list[str] = []
    try:
        while place < end and len(texts) < most:
            size, start = block[place] - 0xA0, place + 1
            if size == 0xD9 - 0xA0 and start < end:
                size, start = block[start], start + 1
            elif not 0 <= size < 32:
                break
            following = start + size
            if following > end:
                break
            texts.append(block[start:following].decode())
            place = following
    except UnicodeDecodeError:
        pass
    into.extend(texts)
    return offset + place


def _blobs(data: memoryview, offset: int, most: int, into: list[Any]) -> int:
    """Decode consecutive bytes objects of less than 256 bytes."""
    block = bytes(data[offset : offset + _BYTES_AT_ONCE])
    place, end = 0, len(block)
    blobs: list[bytes] = []
    while place + 1 < end and len(blobs) < most and block[place] == 0xC4:
        following = place + 2 + block[place + 1]
        if following > end:
            break
        blobs.append(block[place + 2 : following])
        place = following
    into.extend(blobs)
    return offset + place


def _medium(data: memoryview, offset: int, most: int, into: list[Any]) -> int:
    """Decode consecutive texts, or bytes objects, with lengths of 16 bits, as the batch of a model has them.

    Stops at invalid text, for which the caller raises an error.
    """
    marker, end = data[offset], len(data)
    for _ in range(most):
        start = offset + 3
        if start > end or data[offset] != marker:
            break
        following = start + (data[offset + 1] << 8 | data[offset + 2])
        if following > end:
            break
        try:
            body = data[start:following]
            into.append(bytes(body) if marker == 0xC5 else str(body, "utf-8"))
        except UnicodeDecodeError:
            break
        offset = following
    return offset


class SearchPause:
    """Reduces the number of searches for sequences if the sequences found were short."""

    __slots__ = ("pause", "short_runs")

    def __init__(self) -> None:
        self.pause = 0
        self.short_runs = 0

    def found(self, elements: int) -> None:
        """Report how many elements the last search has decoded."""
        self.short_runs = 0 if elements >= _RUN_MIN else min(self.short_runs + 1, 8)
        self.pause = (1 << self.short_runs) - 1
