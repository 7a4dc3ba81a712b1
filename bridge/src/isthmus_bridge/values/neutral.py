"""Encodes and decodes neutral values, which Swift and Python both read (docs/internals/wire-protocol.md).

The format is MessagePack with extension types: 1 n-dimensional array, 2 dependency, 3 UUID, 4 decimal number,
5 point in time, 6 padded array, 8 origin of a record.
`values.neutral_objects` and `values.neutral_frames` reduce other types to these. Everything else raises a
`NeutralError` that names the type and its place, and says what to do.
"""

from __future__ import annotations

import functools
import importlib
import struct
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.exceptions import type_name
from isthmus_bridge.base.limits import INLINE_BYTES_MAX, NEUTRAL_DECIMAL_DIGITS_MAX, NEUTRAL_DEPTH_MAX
from isthmus_bridge.values import neutral_arrays, neutral_runs, neutral_scalars, neutral_tags
from isthmus_bridge.values.neutral_arrays import VIEW_BYTES_MIN, NeutralArray
from isthmus_bridge.values.neutral_reader import (
    EXTENSION_ARRAY,
    EXTENSION_ORIGIN,
    EXTENSION_PADDED_ARRAY,
    KEY_TYPES,
    NATIVE,
    SHORT_LIST,
    NeutralError,
    unpack,
)

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = [
    "NeutralArray",
    "NeutralError",
    "Packed",
    "list_header",
    "pack",
    "pack_pieces",
    "unpack",
]

#: MessagePack leaves this marker unused. The marker of a 32-bit form and a length of 64 bits follow.
_LONG_LENGTH = 0xC1

_pack_f64 = struct.Struct(">Bd").pack
_pack_u8 = struct.Struct(">BB").pack
_pack_u16 = struct.Struct(">BH").pack
_pack_u32 = struct.Struct(">BI").pack
_pack_u64 = struct.Struct(">BQ").pack
_pack_i8 = struct.Struct(">Bb").pack
_pack_i16 = struct.Struct(">Bh").pack
_pack_i32 = struct.Struct(">Bi").pack
_pack_i64 = struct.Struct(">Bq").pack

_KEY_KINDS = frozenset(KEY_TYPES)
#: The first bytes of maps, lists and extensions, which a map cannot have as keys.
_NO_KEY_MARKERS = frozenset((*range(0x80, 0xA0), 0xC7, 0xC8, 0xC9, *range(0xD4, 0xD9), *range(0xDC, 0xE0)))
#: The integers that MessagePack has.
_NARROW = range(-(1 << 63), 1 << 64)


#: The pickled error of a stored job may have this name.
WideIntegerError = NeutralError


class Packed:
    """A value that is already encoded. `pack` writes it unchanged, but only at the top level."""

    __slots__ = ("data",)

    def __init__(self, data: bytes) -> None:
        self.data = data


def list_header(count: int) -> bytes:
    """Encode the header of a list."""
    packer = _Packer(bytearray(), None)
    packer.header(count, (0x90, 16), 0, 0xDC, 0xDD)
    return bytes(packer.out)


def pack(
    value: object,
    *,
    dependency: Callable[[Any], int | None] | None = None,
    labels: bool = True,
    bytes_max: int = sys.maxsize,
    otherwise: Callable[[Any], Any] | None = None,
    wide: bool = True,
    origins: bool = False,
) -> bytes:
    """Encode `value`.

    `dependency` is called for each object without a neutral form of its own. It returns the number of a
    dependency, or None if the object is not one. Raises `NeutralError`, which names the type and its place,
    for example `value[0]['when']`. Without `labels`, see `neutral_tags.Labelled`, only values are written.
    It gives up at the first list or dict behind `bytes_max`. `otherwise` is like `neutral_objects.plain`, for
    what would be refused. `wide` allows integers of more than 64 bits, which plain MessagePack lacks.
    `origins` is for a result that Swift reads, and may pass back; see `values.origins`.
    """
    if isinstance(value, Packed):
        return value.data
    packer = _Packer(bytearray(), dependency)
    packer.labels, packer.bytes_max, packer.otherwise, packer.wide = labels, bytes_max, otherwise, wide
    packer.origins = origins
    packer.write(value, 0)
    return b"".join(packer.pieces()) if packer.large else bytes(packer.out)


def pack_pieces(
    value: object, *, dependency: Callable[[Any], int | None] | None = None, origins: bool = False
) -> list[bytes | bytearray | memoryview]:
    """Like `pack`, for arguments and results: large arrays are aligned, and not copied yet.

    There are several pieces only if they have `VIEW_BYTES_MIN` bytes or more.
    """
    if isinstance(value, Packed):
        return [value.data]
    packer = _Packer(bytearray(), dependency)
    packer.aligns = True
    packer.origins = origins
    packer.write(value, 0)
    if not packer.large:
        return [bytes(packer.out)]
    return packer.pieces() if packer.large_bytes >= VIEW_BYTES_MIN else [b"".join(packer.pieces())]


@functools.cache
def _module(name: str) -> Any:
    """A module of this package that imports much which plain values do not need."""
    return importlib.import_module(f"isthmus_bridge.values.{name}")


def _has_wide_keys(value: dict[Any, Any], kinds: set[type]) -> bool:
    integers = value if len(kinds) == 1 else [key for key in value if type(key) is int]
    return min(integers) not in _NARROW or max(integers) not in _NARROW


class _Packer:
    def __init__(self, out: bytearray, dependency: Callable[[Any], int | None] | None) -> None:
        self.out = out
        self.dependency = dependency
        self.path: list[object] = []
        #: Large buffers and the offsets in `out` where they belong, so that they are copied only once.
        self.large: list[tuple[int, bytes | bytearray | memoryview]] = []
        self.large_bytes = 0
        self.aligns = False
        self.wide = True
        self.labels = True
        #: The classes of the records that were met. The search for what else they could be takes long.
        self.records: set[type] = set()
        self.origins = False
        #: Whether the value that is being written is part of one with an origin.
        self.is_in_record = False
        self.bytes_max = sys.maxsize
        self.otherwise: Callable[[Any], Any] | None = None

    def pieces(self) -> list[bytes | bytearray | memoryview]:
        pieces: list[bytes | bytearray | memoryview] = []
        small, start = memoryview(self.out), 0
        for offset, data in self.large:
            pieces += small[start:offset], data
            start = offset
        return [*pieces, small[start:]]

    def buffer(self, data: bytes | bytearray | memoryview) -> None:
        if len(data) >= INLINE_BYTES_MAX:
            self.large.append((len(self.out), data))
            self.large_bytes += len(data)
        else:
            self.out += data

    def write(self, value: Any, depth: int) -> None:
        if value is None:
            self.out.append(0xC0)
        elif value is True or value is False:
            self.out.append(0xC3 if value else 0xC2)
        elif isinstance(value, int):
            self.integer(value)
        elif isinstance(value, float):
            self.out += _pack_f64(0xCB, value)
        elif isinstance(value, str):
            self.text(value)
        elif isinstance(value, (bytes, bytearray, memoryview)):
            data = memoryview(value).tobytes() if isinstance(value, memoryview) else value
            self.header(len(data), None, 0xC4, 0xC5, 0xC6)
            self.buffer(data)
        elif isinstance(value, (list, tuple)):
            if type(value) is not list and hasattr(value, "_fields"):
                self.converted(value, depth)
            elif not self.natively(value, depth):
                self.sequence(value, depth)
        elif isinstance(value, dict):
            if not (self.natively(value, depth) or (self.origins and self.with_origin(value, value, depth))):
                self.mapping(value, depth)
        else:
            (self.converted if type(value) in self.records else self.other)(value, depth)

    def natively(self, value: Any, depth: int) -> bool:
        """Write a plain list or dict in one step. Returns false for any other, and outside an executor."""
        data = NATIVE.pack_part(value, depth) if NATIVE and self.bytes_max == sys.maxsize else None
        if data is not None:
            self.buffer(data)
        return data is not None

    def error(self, problem: str) -> NeutralError:
        place = "value" + "".join(f"[{step!r}]" for step in self.path)
        return NeutralError(f"{place}: {problem}")

    def integer(self, value: int) -> None:  # noqa: PLR0912 - one branch per form
        out = self.out
        if 0 <= value < 0x80:
            out.append(value)
        elif -0x20 <= value < 0:
            out.append(value + 0x100)
        elif value >= 0:
            if value < 1 << 8:
                out += _pack_u8(0xCC, value)
            elif value < 1 << 16:
                out += _pack_u16(0xCD, value)
            elif value < 1 << 32:
                out += _pack_u32(0xCE, value)
            elif value < 1 << 64:
                out += _pack_u64(0xCF, value)
            else:
                self.wide_integer(value)
        elif value >= -(1 << 7):
            out += _pack_i8(0xD0, value)
        elif value >= -(1 << 15):
            out += _pack_i16(0xD1, value)
        elif value >= -(1 << 31):
            out += _pack_i32(0xD2, value)
        elif value >= -(1 << 63):
            out += _pack_i64(0xD3, value)
        else:
            self.wide_integer(value)

    def wide_integer(self, value: int) -> None:
        refusal = f"an integer of {value.bit_length()} bits has no neutral form"
        if not self.wide:
            raise self.error(f"{refusal}, 64 are the most")
        if abs(value) >= 10**NEUTRAL_DECIMAL_DIGITS_MAX:
            raise self.error(f"{refusal}, {NEUTRAL_DECIMAL_DIGITS_MAX} digits are the most")
        self.out.append(0x81)
        self.text(neutral_tags.INTEGER)
        self.text(int.__repr__(value))

    def header(self, count: int, fix: tuple[int, int] | None, short: int, medium: int, long: int) -> None:
        """Write the marker and length of text, bytes, an extension, a list or a map.

        `short` is 0 for lists and maps, which have no lengths of 8 or 64 bits.
        """
        if fix is not None and count < fix[1]:
            self.out.append(fix[0] | count)
        elif short and count < 1 << 8:
            self.out += _pack_u8(short, count)
        elif count < 1 << 16:
            self.out += _pack_u16(medium, count)
        elif count < 1 << 32:
            self.out += _pack_u32(long, count)
        elif short:
            self.out.append(_LONG_LENGTH)
            self.out += _pack_u64(long, count)
        else:
            raise self.error(f"{count} elements are too many for a neutral value")

    def text(self, value: str) -> None:
        try:
            data = value.encode()
        except UnicodeEncodeError as error:
            raise self.error(
                f"a str that is not valid Unicode has no neutral form ({error.reason})"
            ) from None
        self.header(len(data), (0xA0, 32), 0xD9, 0xDA, 0xDB)
        self.out += data

    def descend(self, depth: int) -> int:
        if depth >= NEUTRAL_DEPTH_MAX:
            raise NeutralError(f"a value nested deeper than {NEUTRAL_DEPTH_MAX} levels has no neutral form")
        if len(self.out) > self.bytes_max:
            raise self.error(f"more than {self.bytes_max} bytes")
        return depth + 1

    def sequence(self, value: list[Any] | tuple[Any, ...], depth: int) -> None:
        below = self.descend(depth)
        if NATIVE and len(value) >= SHORT_LIST and hasattr(type(value[0]), "__dataclass_fields__"):
            rows = _module("origins").fields_without_origins(value)
            if rows is not None and self.natively(rows, depth):
                return
        self.header(len(value), (0x90, 16), 0, 0xDC, 0xDD)
        begin = len(self.out)
        try:
            if len(value) >= SHORT_LIST and neutral_runs.pack_alike(self.out, value, self.integer):
                return
        except NeutralError:
            # Encode it again element by element, so that the error names the place.
            del self.out[begin:]
        for index, element in enumerate(value):
            self.path.append(index)
            self.write(element, below)
            self.path.pop()

    def mapping(self, value: dict[Any, Any], depth: int) -> None:
        below = self.descend(depth)
        kinds = set(map(type, value))
        if kinds <= _KEY_KINDS and not (self.wide and int in kinds and _has_wide_keys(value, kinds)):
            self.header(len(value), (0x80, 16), 0, 0xDE, 0xDF)
        else:
            self.other_keys(value, below)
        write_key = self.write if kinds <= _KEY_KINDS else self.without_origins
        for key, element in value.items():
            self.path.append(key)
            write_key(key, below)
            self.write(element, below)
            self.path.pop()

    def other_keys(self, value: dict[Any, Any], depth: int) -> None:
        """Write the header of a dict whose keys may need a form of their own."""
        forms: dict[bytes, Any] = {}
        for key in value:
            alone = _Packer(bytearray(), None)
            alone.path, alone.labels, alone.wide = [*self.path, key], self.labels, self.wide
            alone.write(key, depth)
            if (other := forms.setdefault(b"".join(alone.pieces()), key)) is not key:
                raise self.error(f"the keys {other!r} and {key!r} have the same neutral form: rename one")
        if _NO_KEY_MARKERS.isdisjoint(form[0] for form in forms):
            self.header(len(value), (0x80, 16), 0, 0xDE, 0xDF)
        else:
            self.out.append(0x81)
            self.text(neutral_tags.DICT)
            self.header(2 * len(value), (0x90, 16), 0, 0xDC, 0xDD)

    def other(self, value: Any, depth: int) -> None:
        if type(value) is neutral_tags.Pickled:
            self.header(len(value.data), None, 0xC7, 0xC8, 0xC9)
            self.out.append(EXTENSION_ORIGIN)
            self.buffer(value.data)
            return
        number = self.dependency(value) if self.dependency is not None else None
        if number is not None:
            self.out += b"\xd6\x02" + struct.pack("<I", number)
            return
        if hasattr(type(value), "__isthmus_neutral__"):
            self.write(value.__isthmus_neutral__(), depth)
            return
        if isinstance(value, NeutralArray):
            self.array(value.dtype, value.shape, value.data)
            return
        numpy = sys.modules.get("numpy")
        if numpy is not None and isinstance(value, numpy.ndarray):
            if value.dtype.hasobject or value.dtype.names is not None:
                self.converted(value, depth)
                return
            if type(value) is not numpy.ndarray and numpy.ma.is_masked(value):
                raise self.error("an array with masked elements has no neutral form: use its method `filled`")
            self.array(value.dtype.str, value.shape, neutral_arrays.elements(value, numpy))
            return
        if numpy is not None and isinstance(value, (numpy.number, numpy.bool_)) and value.dtype.kind != "m":
            number_value = value.item()
            if isinstance(number_value, (int, float)):
                self.write(number_value, depth)
                return
        try:
            scalar = neutral_scalars.form(value)
        except ValueError as error:
            if (plain := self.stand_in(value)) is neutral_tags.UNKNOWN:
                raise self.error(str(error)) from None
            self.without_origins(plain, depth)
            return
        if scalar is not None:
            marker, kind, body = scalar
            self.out += marker
            self.out.append(kind)
            self.out += body
            return
        self.converted(value, depth)

    def converted(self, value: Any, depth: int) -> None:
        try:
            plain = _module("neutral_objects").plain(value)
            if type(plain) is dict and _module("neutral_objects").field_names(type(value)) is not None:
                self.records.add(type(value))
            if plain is neutral_tags.UNKNOWN:
                plain = self.stand_in(value)
        except ValueError as error:
            raise self.error(str(error)) from None
        if plain is neutral_tags.UNKNOWN and type(value) is range and value.step == 1:
            # After `otherwise`, because the copy of a handle has the numbers of a range.
            plain = {neutral_tags.RANGE: [value.start, value.stop, False]}
        if plain is neutral_tags.UNKNOWN:
            from isthmus_bridge.values.neutral_advice import advice

            raise self.error(f"{type_name(value)} has no neutral form: {advice(value)}")
        if self.origins and hasattr(type(value), "__array__"):
            # Swift passes on the cells of a frame as they are, also to readers that take no pickles.
            self.origins = False
            self.reduced(plain, depth)
            self.origins = True
        elif not (self.origins and self.with_origin(value, plain, depth)):
            self.reduced(plain, depth)

    def reduced(self, plain: Any, depth: int) -> None:
        """Write what stands for another value, and so has no origin of its own."""
        if type(plain) is dict:
            if not self.natively(plain, depth):
                self.mapping(plain, depth)
        elif type(plain) is not neutral_tags.Labelled:
            self.write(plain, depth)
        elif self.labels:
            self.begin_labelled()
            self.reduced(plain.value, depth + 2)
            self.write_labels(plain.labels, depth + 2)
        else:
            self.write(plain.value, depth)

    def begin_labelled(self) -> None:
        self.out.append(0x81)
        self.text(neutral_tags.LABELLED)
        self.out.append(0x92)

    def stand_in(self, value: Any) -> Any:
        plain = neutral_tags.UNKNOWN if self.otherwise is None else self.otherwise(value)
        if plain is not neutral_tags.UNKNOWN or not self.origins:
            return plain
        return _module("origins").stand_in(value, is_in_record=self.is_in_record)

    def with_origin(self, value: Any, plain: Any, depth: int) -> bool:
        """Write the value with its origin as a label. Returns false if it needs none."""
        origin = _module("origins").origin_of(value)
        if origin is None:
            return False
        is_root = getattr(type(value), "__pydantic_root_model__", False)
        was_in_record = self.is_in_record
        self.is_in_record = True
        self.begin_labelled()
        (self.write if is_root else self.mapping if plain is value else self.reduced)(plain, depth + 2)
        self.is_in_record = was_in_record
        self.mapping({"root" if is_root else "origin": origin}, depth + 2)
        return True

    def without_origins(self, value: Any, depth: int) -> None:
        origins = self.origins
        self.origins = False
        try:
            self.write(value, depth)
        finally:
            self.origins = origins

    def write_labels(self, labels: Callable[[], Any], depth: int) -> None:
        size, large, large_bytes, steps = len(self.out), len(self.large), self.large_bytes, len(self.path)
        try:
            self.without_origins(labels(), depth)
        except (NeutralError, ValueError) as error:
            # Only a reader that needs the labels fails.
            del self.out[size:], self.large[large:], self.path[steps:]
            self.large_bytes = large_bytes
            problem = {"problem": f"its labels have no neutral form: {error}"}
            self.write({**problem, "axes": problem}, depth)

    def array(self, dtype: str, shape: tuple[int, ...], data: bytes | memoryview) -> None:
        try:
            head = neutral_arrays.head(dtype, shape, len(data))
        except ValueError as error:
            raise self.error(str(error)) from None
        kind = EXTENSION_ARRAY
        if self.aligns and len(data) >= VIEW_BYTES_MIN:
            kind = EXTENSION_PADDED_ARRAY
            head = neutral_arrays.padded(head, len(data), len(self.out) + self.large_bytes)
        self.header(len(head) + len(data), None, 0xC7, 0xC8, 0xC9)
        self.out.append(kind)
        self.out += head
        self.buffer(data)
