"""Decodes neutral values; see `isthmus_bridge.values.neutral`."""

from __future__ import annotations

import importlib
import struct
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import NEUTRAL_DEPTH_MAX
from isthmus_bridge.values import neutral_arrays, neutral_runs, neutral_scalars, neutral_tags

from ..base.exceptions import IsthmusError

if TYPE_CHECKING:
    from collections.abc import Callable

EXTENSION_ARRAY = 1
EXTENSION_DEPENDENCY = 2
EXTENSION_PADDED_ARRAY = 6
EXTENSION_ORIGIN = 8

KEY_TYPES = (str, int, float, bytes, bool, type(None))

SHORT_LIST = 8
"""Shorter lists are encoded and decoded element by element."""

NATIVE: Any = importlib.import_module("_isthmus") if "_isthmus" in sys.builtin_module_names else None
"""In an executor, the module with which Swift converts plain lists and dicts; see `PlainValues.swift`."""


class NeutralError(IsthmusError, TypeError):
    """A value has no neutral form, or data is not a valid neutral value."""


def unpack(
    data: bytes | bytearray | memoryview,
    *,
    dependency: Callable[[int], Any] | None = None,
    origins: bool = False,
) -> Any:
    """Decode one value. `dependency` returns the values of dependencies by their numbers.

    Arrays become writable NumPy arrays, or `NeutralArray` if NumPy is not installed. Their data is copied,
    except that of a padded array in writable memory.
    `origins` allows pickles, so it is only for the arguments and results of tasks. Otherwise a record is
    its fields.
    Raises `NeutralError` for anything that `pack` would not have written.
    """
    reader = _Unpacker(data, dependency)
    reader.origins = origins
    (value,) = reader.read(1, 0)
    if reader.offset != reader.end:
        raise NeutralError(f"{reader.end - reader.offset} bytes behind the end of a neutral value")
    if reader.problem is not None:
        raise NeutralError(f"value{_place(reader.problem, value, set()) or ''}: {reader.problem}")
    return value


def _place(wanted: object, value: Any, seen: set[int]) -> str | None:
    if value is wanted:
        return ""
    if type(value) in {list, dict, neutral_tags.Returned} and id(value) not in seen:
        # The value of a dependency may contain itself.
        seen.add(id(value))
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            if (rest := _place(wanted, item, seen)) is not None:
                return f"[{key!r}]{rest}"
    return None


def _actor(form: dict[Any, Any]) -> Any:
    """The handle of an actor. It stays a map where only the bridge is installed."""
    from isthmus_bridge.base import client_features

    try:
        return client_features.load().actor(form)
    except ModuleNotFoundError:
        return form


def _decode_view(data: memoryview) -> str:
    return str(data, "utf-8")


def _not_text(start: int, error: UnicodeDecodeError) -> NeutralError:
    return NeutralError(f"text at byte {start} of a neutral value is not UTF-8: {error}")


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
#: The values that are only a marker.
_CONSTANTS = {0xC0: None, 0xC2: False, 0xC3: True} | {number & 0xFF: number for number in range(-0x20, 0x80)}
_LENGTHS = (struct.Struct(">B"), struct.Struct(">H"), struct.Struct(">I"))
_CONTAINERS = frozenset((*range(0x80, 0xA0), *range(0xDC, 0xE0)))
_FIXED_EXTENSIONS = {0xD4: 1, 0xD5: 2, 0xD6: 4, 0xD7: 8, 0xD8: 16}


class _Unpacker:
    def __init__(self, data: bytes | bytearray | memoryview, dependency: Callable[[int], Any] | None) -> None:
        self.data = memoryview(data).cast("B")
        #: The same content. Short texts are sliced from bytes much faster than from a view.
        self.source = data if type(data) is bytes else self.data
        self.end = len(self.data)
        self.offset = 0
        self.problem: ValueError | None = None
        self.dependency = dependency
        self.origins = False

    def take(self, count: int) -> memoryview:
        start = self.offset
        if count > self.end - start:
            raise self.cut_off(start, count)
        self.offset = start + count
        return self.data[start : start + count]

    def cut_off(self, start: int, count: int) -> NeutralError:
        return NeutralError(f"neutral value ends at byte {self.end}, {count} more wanted at {start}")

    def length(self, size: int) -> int:
        form = _LENGTHS[size]
        return int(form.unpack(self.take(form.size))[0])

    def read(self, count: int, depth: int) -> list[Any]:
        """The next values. This loop decodes short scalars, because a call costs more than they do."""
        data = self.source
        decode: Callable[[Any], str] = bytes.decode if type(data) is bytes else _decode_view
        end = self.end
        offset = self.offset
        values: list[Any] = []
        for _ in range(count):
            if offset >= end:
                raise self.cut_off(offset, 1)
            marker = data[offset]
            offset += 1
            start = offset
            if 0xA0 <= marker < 0xC0:
                offset += marker - 0xA0
                if offset > end:
                    raise self.cut_off(start, offset - start)
                try:
                    values.append(decode(data[start:offset]))
                except UnicodeDecodeError as error:
                    raise _not_text(start, error) from None
            elif marker in _CONSTANTS:
                values.append(_CONSTANTS[marker])
            elif marker in _FIXED:
                form = _FIXED[marker]
                offset += form.size
                if offset > end:
                    raise self.cut_off(start, form.size)
                values += form.unpack_from(data, start)
            else:
                self.offset = offset
                values.append(self.marked(marker, depth))
                offset = self.offset
        self.offset = offset
        return values

    def marked(self, marker: int, depth: int) -> Any:
        if (
            NATIVE
            and marker in _CONTAINERS
            and (part := NATIVE.unpack_part(self.data, self.offset - 1, depth))
        ):
            value, self.offset = part
            return value
        if marker < 0x90:
            return self.mapping(marker & 0x0F, depth)
        if marker < 0xA0:
            return self.sequence(marker & 0x0F, depth)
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
            return _decode_view(self.take(count))
        except UnicodeDecodeError as error:
            raise _not_text(start, error) from None

    def descend(self, depth: int) -> int:
        if depth >= NEUTRAL_DEPTH_MAX:
            raise NeutralError(f"a neutral value nested deeper than {NEUTRAL_DEPTH_MAX} levels")
        return depth + 1

    def sequence(self, count: int, depth: int) -> list[Any]:
        below = self.descend(depth)
        if count > len(self.data) - self.offset:
            raise NeutralError(f"a list of {count} elements in {len(self.data) - self.offset} bytes")
        if count < SHORT_LIST:
            return self.read(count, below)
        values: list[Any] = []
        searches = neutral_runs.SearchPause()
        while (rest := count - len(values)) and self.offset < len(self.data):
            self.offset = neutral_runs.read_run(self.data, self.offset, rest, values)
            searches.found(rest - (count - len(values)))
            values += self.read(min(searches.pause, count - len(values)), below)
        values += self.read(count - len(values), below)
        return values

    def mapping(self, count: int, depth: int) -> Any:
        below = self.descend(depth)
        if 2 * count > len(self.data) - self.offset:
            raise NeutralError(f"a map of {count} entries in {len(self.data) - self.offset} bytes")
        parts = iter(self.read(2 * count, below))
        result: dict[Any, Any] = {}
        for key in parts:
            if not isinstance(key, KEY_TYPES):
                raise NeutralError(f"a map key of type {type(key).__name__} in a neutral value")
            result[key] = next(parts)
        if count == 1 and key in neutral_tags.TAGS:
            try:
                return neutral_tags.restored(result, origins=self.origins)
            except ValueError as error:
                return self.unfit(str(error))
        return _actor(result) if count == 2 and "isthmus.actor" in result else result

    def unfit(self, problem: str) -> object:
        """A stand-in for what Python cannot hold. Its place is searched later, at no cost to other values."""
        self.problem = self.problem or ValueError(problem)
        return self.problem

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
        if kind == EXTENSION_ORIGIN:
            return neutral_tags.Pickled(bytes(body)) if self.origins else None
        if kind in neutral_scalars.READERS:
            try:
                return neutral_scalars.READERS[kind](bytes(body))
            except ValueError as error:
                raise NeutralError(f"{error} in a neutral value") from None
        raise NeutralError(f"unknown extension type {kind} in a neutral value")
