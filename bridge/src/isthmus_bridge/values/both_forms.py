"""Sends a value whose reader is not known yet in both forms: neutral for Swift, and pickled for Python.

Converting it only when Swift asks would take a second task. That needs a free slot with the right packages,
and a cluster that still runs. docs/internals/values.md has the formats.
"""

from __future__ import annotations

import pickle
import struct
import sys
from typing import Any, Final, TypeAlias

from isthmus_bridge.base.limits import BOTH_FORMS_BYTES_MAX
from isthmus_bridge.base.payload_limit import PAYLOAD_BYTES_MAX
from isthmus_bridge.pickles import pickling
from isthmus_bridge.values import neutral
from isthmus_bridge.values.exactness import is_exact
from isthmus_bridge.values.neutral_arrays import VIEW_BYTES_MIN
from isthmus_bridge.values.neutral_reader import NATIVE

__all__ = ["load_result", "result_pieces", "with_neutral_form"]

Piece: TypeAlias = bytes | bytearray | memoryview
#: The offset and the length of each piece of a buffer.
Ranges: TypeAlias = list[tuple[int, int]]

#: Marker, version, whether there is a neutral form, Python's minor version, the size of the neutral part,
#: and the offset of the table. It has 64 bytes, so that arrays stay aligned.
_HEADER: Final = struct.Struct("<3sB?BxxQQ40x")
_MARKER, _VERSION = b"\xc7\x3d\x07", 1
_ALIGNMENT: Final = 64
#: A pickle has each object and class once, while the neutral form repeats them, and has each record's origin.
_FORM_BYTES_MAX: Final = 16 * BOTH_FORMS_BYTES_MAX


def with_neutral_form(value: Any, pickled: bytes) -> bytes:
    """A small pickle that begins with the neutral form of its value, if it has one. Unpickling skips that."""
    if len(pickled) > BOTH_FORMS_BYTES_MAX:
        return pickled
    try:
        form = neutral.pack(value, bytes_max=_FORM_BYTES_MAX, origins=True)
    except Exception:
        # Python's readers do not need it, and Swift's report that it is missing.
        return pickled
    if len(form) > _FORM_BYTES_MAX:
        return pickled
    return b"".join((pickle.BINBYTES, struct.pack("<I", len(form)), form, pickle.POP, pickled))


def result_pieces(value: Any) -> list[Piece]:
    """Encode the result of a task, as `neutral.pack_pieces` does. A missing form fails only its readers."""
    if NATIVE and (plain := NATIVE.pack_part(value, 0)) is not None:
        return [plain]
    is_plain = is_exact(value)
    try:
        pieces, has_form = neutral.pack_pieces(value, origins=not is_plain), True
    except MemoryError:
        raise
    except Exception as error:
        pieces, has_form = [neutral.pack(_text(error))], False
    if has_form and (is_plain or isinstance(value, (neutral.Packed, memoryview))):
        return pieces
    size = sum(map(len, pieces))
    table: list[Ranges] | str
    try:
        rest, table = _pickled(value, pieces)
    except MemoryError:
        raise
    except Exception as error:
        rest, table = (
            [],
            f"the task returned {type(value).__qualname__}, which cannot be pickled: {_text(error)}",
        )
    end = _HEADER.size + size + sum(map(len, rest))
    header = _HEADER.pack(_MARKER, _VERSION, has_form, sys.version_info[1], size, end)
    pieces = [header, *pieces, *rest, neutral.pack(table)]
    return pieces if end >= VIEW_BYTES_MIN else [b"".join(pieces)]


def _text(error: Exception) -> str:
    return str(error).encode(errors="backslashreplace").decode()


def _pickled(value: Any, pieces: list[Piece]) -> tuple[list[Piece], list[Ranges]]:
    """The pieces that follow the neutral ones, and where the pickle and each of its buffers are."""
    data, buffers = pickling.dump(value)
    # Large arrays are in both forms, and are sent once.
    known: dict[int, tuple[int, int]] = {}
    end = _HEADER.size
    for piece in pieces:
        if buffers and len(piece) and "numpy" in sys.modules:
            known[_address(piece)] = end, len(piece)
        end += len(piece)
    rest: list[Piece] = []
    table: list[Ranges] = []
    for part in (memoryview(data), *(buffer.raw() for buffer in buffers)):
        ranges = _among(known, part) if known else None
        if ranges is None:
            padding = -end % _ALIGNMENT if table else 0
            rest += bytes(padding), part
            ranges = [(end + padding, len(part))]
            end += padding + len(part)
        table.append(ranges)
    if end > PAYLOAD_BYTES_MAX:
        raise ValueError(
            f"it would take {end} bytes, more than payload_bytes_max ({PAYLOAD_BYTES_MAX} bytes)"
        )
    return rest, table


def _address(piece: Piece) -> int:
    return int(sys.modules["numpy"].frombuffer(piece, "u1").ctypes.data)


def _among(known: dict[int, tuple[int, int]], part: memoryview) -> Ranges | None:
    """The pieces that make up a buffer, as the columns of a frame do. Each serves one buffer."""
    address, ranges = _address(part), []
    end = address + len(part)
    while address < end and address in known:
        ranges.append(known.pop(address))
        address += ranges[-1][1]
    return ranges if address == end else None


def load_result(data: memoryview) -> Any:
    """Decode the neutral result of a task. It may run a pickle, so it is not for messages."""
    if data[:3] != _MARKER:
        return neutral.unpack(data, origins=True)
    _, version, _, minor, _, end = _HEADER.unpack_from(data)
    if version != _VERSION:
        raise neutral.NeutralError(
            f"a result in format {version}, which a newer release has written: upgrade"
        )
    table = neutral.unpack(data[end:])
    if isinstance(table, str):
        raise pickle.PicklingError(table)
    pickled, *buffers = (_gathered(data, ranges) for ranges in table)
    if minor != sys.version_info[1] and b"CodeType" in bytes(pickled):
        raise pickle.UnpicklingError(
            f"the value contains code of Python 3.{minor}, which another version cannot run: place both "
            "tasks on workers of one version"
        )
    return pickle.loads(pickled, buffers=buffers)


def _gathered(data: memoryview, ranges: Ranges) -> Piece:
    """A buffer that is writable and aligned."""
    parts = [data[start : start + length] for start, length in ranges]
    if len(parts) == 1 and not data.readonly and ranges[0][0] % _ALIGNMENT == 0:
        return parts[0]
    return bytearray().join(parts)
