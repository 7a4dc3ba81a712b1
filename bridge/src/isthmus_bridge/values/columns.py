"""Packs the columns of a `map` chunk: lists whose elements have the same type are encoded in one step.

docs/internals/wire-protocol.md, "Chunks", defines the format. Swift implements it too.
"""

from __future__ import annotations

import struct
from itertools import accumulate, chain
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from isthmus_bridge.values.neutral import NeutralError

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["packed", "unpacked"]

INTEGERS, FLOATS, BOOLS, TEXTS, BYTES, LISTS, OPTIONALS, MAPS = range(8)

_NOTHING = type(None)

_NUMBERS = {INTEGERS: "q", FLOATS: "d"}

_LENGTH_MIN = 8
"""Packing shorter columns does not save time."""

_DEPTH_MAX = 8
"""The maximum nesting depth of packed lists."""

_ELEMENTS_MAX = 4 << 20
"""The maximum number of elements when lists are joined. A list that contains itself would never end."""

_ALIKE_MAX = 64
"""Lists that all have the same length, up to this one, are created in one step."""


def packed(column: Sequence[Any]) -> Sequence[Any]:
    """Pack a column. Returns the column itself if its elements do not have the same supported type."""
    return column if len(column) < _LENGTH_MIN else _pack(column, 0) or column


def unpacked(column: Any) -> Any:
    """Unpack a column packed here or in Swift. Raises `NeutralError`."""
    if type(column) is not bytes:
        return column
    try:
        return _unpack(column, 0, 0)
    except (struct.error, IndexError, ValueError) as error:
        raise NeutralError(f"a packed column that cannot be read: {error}") from None


def _pack(values: Sequence[Any], depth: int) -> bytes | None:
    count, kinds = len(values), list(map(type, values))
    kind = kinds[0] if kinds else int
    if kind is _NOTHING or kinds.count(kind) != count:
        return _pack_optionals(values, depth) if _NOTHING in kinds and depth < _DEPTH_MAX else None
    try:
        if kind is int:
            return struct.pack(f"<B{count}q", INTEGERS, *values)
        if kind is float:
            return struct.pack(f"<B{count}d", FLOATS, *values)
        if kind is bool:
            return bytes((BOOLS, *values))
        if kind is str:
            text = "\0".join(values)
            return b"\3" + text.encode() if text.count("\0") == count - 1 else None
        if kind is bytes:
            return _lengths(BYTES, values) + b"".join(values)
        if (kind is list or kind is tuple) and depth < _DEPTH_MAX:
            return _pack_lists(values, depth)
        if kind is dict and depth < _DEPTH_MAX:
            return _pack_maps(values, depth)
    except (struct.error, UnicodeEncodeError):
        # The unpacked form has integers of more than 64 bits, and reports invalid Unicode.
        pass
    return None


def _pack_optionals(values: Sequence[Any], depth: int) -> bytes | None:
    elements = _pack([value for value in values if value is not None], depth + 1)
    if elements is None:
        return None
    present = bytes([value is not None for value in values])
    return struct.pack("<BI", OPTIONALS, len(values)) + present + elements


def _pack_maps(values: Sequence[Any], depth: int) -> bytes | None:
    """Pack maps, if all have the same keys in the same order."""
    keys = list(values[0])
    if set(map(type, keys)) != {str} or list(chain.from_iterable(values)) != keys * len(values):
        return None
    parts = [bytes((MAPS,))]
    for column in (keys, *(list(map(itemgetter(key), values)) for key in keys)):
        packed = _pack(column, depth + 1)
        if packed is None:
            return None
        parts += [struct.pack("<I", len(packed)), packed]
    return b"".join(parts)


def _lengths(kind: int, values: Sequence[Any]) -> bytes:
    return struct.pack(f"<BI{len(values)}I", kind, len(values), *map(len, values))


def _pack_lists(values: Sequence[Any], depth: int) -> bytes | None:
    if sum(map(len, values)) > _ELEMENTS_MAX:
        return None
    elements = _pack(list(chain.from_iterable(values)), depth + 1)
    return None if elements is None else _lengths(LISTS, values) + elements


def _unpack(data: bytes, start: int, depth: int) -> list[Any]:
    """Unpack a column that starts at `start` and extends to the end of `data`."""
    if depth > _DEPTH_MAX:
        raise NeutralError(f"a packed column of lists more than {_DEPTH_MAX} deep inside each other")
    kind, start = data[start], start + 1
    if kind in _NUMBERS:
        count, rest = divmod(len(data) - start, 8)
        if rest:
            raise NeutralError(f"a packed column ends with {rest} bytes of a number")
        return list(struct.unpack_from(f"<{count}{_NUMBERS[kind]}", data, start))
    if kind == BOOLS:
        return _bools(data[start:])
    if kind == TEXTS:
        return data[start:].decode().split("\0")
    if kind == MAPS:
        return _unpack_maps(data, start, depth)
    if kind not in {BYTES, LISTS, OPTIONALS}:
        raise NeutralError(f"a packed column of the unknown kind {kind}")
    (count,) = struct.unpack_from("<I", data, start)
    start += 4
    if kind == OPTIONALS:
        return _unpack_optionals(data, start, start + count, depth)
    lengths = struct.unpack_from(f"<{count}I", data, start)
    start += 4 * count
    return _cut(data[start:] if kind == BYTES else _unpack(data, start, depth + 1), lengths)


def _bools(data: bytes) -> list[bool]:
    if data.count(0) + data.count(1) != len(data):
        raise NeutralError("a packed column with a bool that is neither 0 nor 1")
    return list(struct.unpack(f"<{len(data)}?", data))


def _unpack_optionals(data: bytes, start: int, end: int, depth: int) -> list[Any]:
    present = _bools(data[start:end])
    elements = _unpack(data, end, depth + 1)
    if len(present) != end - start or sum(present) != len(elements):
        raise NeutralError(f"a packed column with {len(elements)} elements, not as many as are there")
    following = iter(elements)
    return [next(following) if is_there else None for is_there in present]


def _unpack_maps(data: bytes, start: int, depth: int) -> list[Any]:
    columns: list[list[Any]] = []
    while start < len(data):
        (length,) = struct.unpack_from("<I", data, start)
        start += 4 + length
        if start > len(data):
            raise NeutralError("a packed column ends before its last part")
        if not columns and data[start - length] != TEXTS:
            raise NeutralError("a packed column of maps whose keys are no strings")
        columns.append(_unpack(data[start - length : start], 0, depth + 1))
    keys, *values = columns
    if len(keys) != len(values) or len(set(map(len, values))) != 1:
        raise NeutralError("a packed column of maps with other values than keys")
    # This is faster than creating each map with `dict(zip(…))`.
    maps: list[Any] = [{} for _ in values[0]]
    for key, column in zip(keys, values, strict=True):
        for made, value in zip(maps, column, strict=True):
            made[key] = value
    if keys in (["isthmus.date"], ["isthmus.frame"], ["isthmus.integer"]):
        from isthmus_bridge.values.neutral_tags import restored

        return list(map(restored, maps))
    return maps


def _cut(elements: Any, lengths: tuple[int, ...]) -> list[Any]:
    """Split the joined elements into lists or bytes of these lengths."""
    if sum(lengths) != len(elements):
        raise NeutralError(f"a packed column with lengths that are not those of {len(elements)} elements")
    first = lengths[0] if lengths else 0
    if type(elements) is list and 0 < first <= _ALIKE_MAX and lengths.count(first) == len(lengths):
        return list(map(list, zip(*[iter(elements)] * first, strict=True)))
    ends = list(accumulate(lengths))
    return [elements[begin:end] for begin, end in zip([0, *ends], ends, strict=False)]
