"""Encodes and decodes neutral values, which Swift and Python both read (docs/internals/wire-protocol.md).

The format is MessagePack with extension types: 1 n-dimensional array, 2 dependency, 3 UUID, 4 decimal number,
5 point in time, 6 padded array.
None, bool, int, float, str, bytes, list, dict, `uuid.UUID`, `decimal.Decimal` and NumPy
arrays keep their types. A `datetime` with a time zone is converted to UTC, a tuple to a list, and a NumPy
scalar to a Python number. `neutral_frames` adds dates, data frames and arrays of objects. Everything else
raises a `NeutralError` that names the type and its place, and says what to do.
"""

from __future__ import annotations

import struct
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge import neutral_arrays
from isthmus_bridge._limits import INLINE_BYTES_MAX, NEUTRAL_DEPTH_MAX
from isthmus_bridge.neutral_arrays import VIEW_BYTES_MIN, NeutralArray
from isthmus_bridge.values import neutral_runs, neutral_scalars

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["NeutralArray", "NeutralError", "Packed", "list_header", "pack", "pack_pieces", "unpack"]

EXTENSION_ARRAY = 1
EXTENSION_DEPENDENCY = 2
EXTENSION_PADDED_ARRAY = 6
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

_KEY_TYPES = (str, int, float, bytes, bool, type(None))


class NeutralError(TypeError):
    """A value has no neutral form, or data is not a valid neutral value."""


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


def pack(value: object, *, dependency: Callable[[Any], int | None] | None = None) -> bytes:
    """Encode `value`.

    `dependency` is called for each object without a neutral form of its own. It returns the number of a
    dependency, or None if the object is not one. Raises `NeutralError`, which names the type and its place,
    for example `value[0]['when']`.
    """
    if isinstance(value, Packed):
        return value.data
    packer = _Packer(bytearray(), dependency)
    packer.write(value, 0)
    return b"".join(packer.pieces()) if packer.large else bytes(packer.out)


def pack_pieces(
    value: object, *, dependency: Callable[[Any], int | None] | None = None
) -> list[bytes | bytearray | memoryview]:
    """Like `pack`, for arguments and results: large arrays are aligned, and not copied yet.

    There are several pieces only if they have `VIEW_BYTES_MIN` bytes or more.
    """
    if isinstance(value, Packed):
        return [value.data]
    packer = _Packer(bytearray(), dependency)
    packer.aligns = True
    packer.write(value, 0)
    if not packer.large:
        return [bytes(packer.out)]
    return packer.pieces() if packer.large_bytes >= VIEW_BYTES_MIN else [b"".join(packer.pieces())]


def unpack(data: bytes | bytearray | memoryview, *, dependency: Callable[[int], Any] | None = None) -> Any:
    """Decode one value. `dependency` returns the values of dependencies by their numbers.

    Arrays become writable NumPy arrays, or `NeutralArray` if NumPy is not installed. Their data is copied,
    except that of a padded array in writable memory.
    Raises `NeutralError` for anything that `pack` would not have written.
    """
    reader = _Unpacker(memoryview(data).cast("B"), dependency)
    value = reader.read(0)
    if reader.offset != len(reader.data):
        raise NeutralError(f"{len(reader.data) - reader.offset} bytes behind the end of a neutral value")
    return value


SHORT_LIST = 8
"""Shorter lists are encoded and decoded element by element."""


class _Packer:
    def __init__(self, out: bytearray, dependency: Callable[[Any], int | None] | None) -> None:
        self.out = out
        self.dependency = dependency
        self.path: list[object] = []
        #: Large buffers and the offsets in `out` where they belong, so that they are copied only once.
        self.large: list[tuple[int, bytes | bytearray | memoryview]] = []
        self.large_bytes = 0
        self.aligns = False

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
            self.sequence(value, depth)
        elif isinstance(value, dict):
            self.mapping(value, depth)
        else:
            self.other(value, depth)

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
                raise self.error(
                    f"an integer of {value.bit_length()} bits has no neutral form, 64 are the most"
                )
        elif value >= -(1 << 7):
            out += _pack_i8(0xD0, value)
        elif value >= -(1 << 15):
            out += _pack_i16(0xD1, value)
        elif value >= -(1 << 31):
            out += _pack_i32(0xD2, value)
        elif value >= -(1 << 63):
            out += _pack_i64(0xD3, value)
        else:
            raise self.error(f"an integer of {value.bit_length()} bits has no neutral form, 64 are the most")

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
        return depth + 1

    def sequence(self, value: list[Any] | tuple[Any, ...], depth: int) -> None:
        below = self.descend(depth)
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
        self.header(len(value), (0x80, 16), 0, 0xDE, 0xDF)
        for key, element in value.items():
            self.path.append(key)
            if not isinstance(key, _KEY_TYPES):
                raise self.error(
                    f"a dict key of type {_name(key)} has no neutral form: use a str or a number"
                )
            self.write(key, below)
            self.write(element, below)
            self.path.pop()

    def other(self, value: Any, depth: int) -> None:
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
        if numpy is not None and isinstance(value, (numpy.number, numpy.bool_)):
            number_value = value.item()
            if isinstance(number_value, (int, float)):
                self.write(number_value, depth)
                return
        try:
            scalar = neutral_scalars.form(value)
        except ValueError as error:
            raise self.error(str(error)) from None
        if scalar is not None:
            marker, kind, body = scalar
            self.out += marker
            self.out.append(kind)
            self.out += body
            return
        self.converted(value, depth)

    def converted(self, value: Any, depth: int) -> None:
        from isthmus_bridge.values import neutral_frames

        try:
            plain = neutral_frames.plain(value)
        except ValueError as error:
            raise self.error(str(error)) from None
        if plain is neutral_frames.UNKNOWN:
            from isthmus_bridge.values.neutral_advice import advice

            raise self.error(f"{_name(value)} has no neutral form: {advice(value)}")
        self.write(plain, depth)

    def array(self, dtype: str, shape: tuple[int, ...], data: bytes | memoryview) -> None:
        try:
            head = neutral_arrays.head(dtype, shape, len(data))
        except ValueError as error:
            raise self.error(str(error)) from None
        kind = EXTENSION_ARRAY
        if self.aligns and neutral_arrays.needs_padding(len(data)):
            kind = EXTENSION_PADDED_ARRAY
            head = neutral_arrays.padded(head, len(data), len(self.out) + self.large_bytes)
        self.header(len(head) + len(data), None, 0xC7, 0xC8, 0xC9)
        self.out.append(kind)
        self.out += head
        self.buffer(data)


def _actor(form: dict[Any, Any]) -> Any:
    """The handle of an actor. It stays a map where only the bridge is installed."""
    from isthmus_bridge.runtime import client_features

    try:
        return client_features.load().actor(form)
    except ModuleNotFoundError:
        return form


def _name(value: object) -> str:
    kind = type(value)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"


_FIXED: dict[int, struct.Struct] = {
    0xCA: struct.Struct(">f"),
    0xCB: struct.Struct(">d"),
    0xCC: struct.Struct(">B"),
    0xCD: struct.Struct(">H"),
    0xCE: struct.Struct(">I"),
    0xCF: struct.Struct(">Q"),
    0xD0: struct.Struct(">b"),
    0xD1: struct.Struct(">h"),
    0xD2: struct.Struct(">i"),
    0xD3: struct.Struct(">q"),
}
_LENGTHS = (struct.Struct(">B"), struct.Struct(">H"), struct.Struct(">I"))
_FIXED_EXTENSIONS = {0xD4: 1, 0xD5: 2, 0xD6: 4, 0xD7: 8, 0xD8: 16}


class _Unpacker:
    def __init__(self, data: memoryview, dependency: Callable[[int], Any] | None) -> None:
        self.data = data
        self.end = len(data)
        self.offset = 0
        self.dependency = dependency

    def take(self, count: int) -> memoryview:
        start = self.offset
        if count > self.end - start:
            raise NeutralError(f"neutral value ends at byte {self.end}, {count} more wanted at {start}")
        self.offset = start + count
        return self.data[start : start + count]

    def length(self, size: int) -> int:
        form = _LENGTHS[size]
        return int(form.unpack(self.take(form.size))[0])

    def read(self, depth: int) -> Any:
        offset = self.offset
        if offset >= self.end:
            self.take(1)
        marker = self.data[offset]
        self.offset = offset + 1
        if marker < 0x80:
            return marker
        if marker >= 0xE0:
            return marker - 0x100
        if marker < 0x90:
            return self.mapping(marker & 0x0F, depth)
        if marker < 0xA0:
            return self.sequence(marker & 0x0F, depth)
        if marker < 0xC0:
            return self.text(marker & 0x1F)
        return self.marked(marker, depth)

    def marked(self, marker: int, depth: int) -> Any:
        if marker in _FIXED:
            form = _FIXED[marker]
            return form.unpack(self.take(form.size))[0]
        if marker == 0xC0:
            return None
        if marker in (0xC2, 0xC3):
            return marker == 0xC3
        if 0xC4 <= marker <= 0xC6:
            return bytes(self.take(self.length(marker - 0xC4)))
        if 0xC7 <= marker <= 0xC9:
            return self.extension(self.length(marker - 0xC7))
        if marker in _FIXED_EXTENSIONS:
            return self.extension(_FIXED_EXTENSIONS[marker])
        if 0xD9 <= marker <= 0xDB:
            return self.text(self.length(marker - 0xD9))
        if marker in (0xDC, 0xDD):
            return self.sequence(self.length(marker - 0xDB), depth)
        if marker in (0xDE, 0xDF):
            return self.mapping(self.length(marker - 0xDD), depth)
        return self.with_long_length()

    def with_long_length(self) -> Any:
        start = self.offset - 1
        marker, count = struct.unpack(">BQ", self.take(9))
        if count < 1 << 32 or marker not in (0xC6, 0xC9, 0xDB):
            raise NeutralError(f"the marker 0xc1 at byte {start} of a neutral value begins no long value")
        if marker == 0xC6:
            return bytes(self.take(count))
        return self.extension(count) if marker == 0xC9 else self.text(count)

    def text(self, count: int) -> str:
        start = self.offset
        try:
            return str(self.take(count), "utf-8")
        except UnicodeDecodeError as error:
            raise NeutralError(f"text at byte {start} of a neutral value is not UTF-8: {error}") from None

    def descend(self, depth: int) -> int:
        if depth >= NEUTRAL_DEPTH_MAX:
            raise NeutralError(f"a neutral value nested deeper than {NEUTRAL_DEPTH_MAX} levels")
        return depth + 1

    def sequence(self, count: int, depth: int) -> list[Any]:
        below = self.descend(depth)
        if count > len(self.data) - self.offset:
            raise NeutralError(f"a list of {count} elements in {len(self.data) - self.offset} bytes")
        if count < SHORT_LIST:
            return [self.read(below) for _ in range(count)]
        values: list[Any] = []
        searches = neutral_runs.SearchPause()
        while (rest := count - len(values)) and self.offset < len(self.data):
            self.offset = neutral_runs.read_run(self.data, self.offset, rest, values)
            searches.found(rest - (count - len(values)))
            for _ in range(min(searches.pause, count - len(values))):
                values.append(self.read(below))  # noqa: PERF401 - what was read before an error is dropped
        if len(values) < count:
            values.append(self.read(below))
        return values

    def mapping(self, count: int, depth: int) -> Any:
        below = self.descend(depth)
        if 2 * count > len(self.data) - self.offset:
            raise NeutralError(f"a map of {count} entries in {len(self.data) - self.offset} bytes")
        result: dict[Any, Any] = {}
        for _ in range(count):
            key = self.read(below)
            if not isinstance(key, _KEY_TYPES):
                raise NeutralError(f"a map key of type {_name(key)} in a neutral value")
            result[key] = self.read(below)
        if count == 1 and ("isthmus.date" in result or "isthmus.frame" in result):
            from isthmus_bridge.values import neutral_frames

            return neutral_frames.restored(result)
        return _actor(result) if count == 2 and "isthmus.actor" in result else result

    def extension(self, count: int) -> Any:
        kind = self.take(1)[0]
        body = self.take(count)
        if kind in (EXTENSION_ARRAY, EXTENSION_PADDED_ARRAY):
            try:
                return (neutral_arrays.read if kind == EXTENSION_ARRAY else neutral_arrays.read_padded)(body)
            except ValueError as error:
                raise NeutralError(str(error)) from None
        if kind == EXTENSION_DEPENDENCY:
            if count != 4:
                raise NeutralError(f"a dependency of {count} bytes in a neutral value")
            if self.dependency is None:
                raise NeutralError("a dependency where a neutral value may hold none")
            return self.dependency(struct.unpack("<I", body)[0])
        if kind in neutral_scalars.READERS:
            try:
                return neutral_scalars.READERS[kind](bytes(body))
            except ValueError as error:
                raise NeutralError(f"{error} in a neutral value") from None
        raise NeutralError(f"unknown extension type {kind} in a neutral value")
