"""Memory for data that is too large for a buffer."""

from __future__ import annotations

import contextlib
import mmap
from collections.abc import Sequence
from typing import Final

from .._protocol.wire import Bytes

#: From this size on, data gets separate pages, which are returned to the system when the value is dropped.
_OWN_PAGES_BYTES: Final = 4 << 20
_PAGE_BYTES: Final = 2 << 20


class _Copy(mmap.mmap):
    """Pages that nobody writes to any more."""


def snapshot(data: Bytes) -> Bytes:
    """A copy that never changes, for a scheduler that cannot be given shared memory."""
    if len(data) < _OWN_PAGES_BYTES or type(data) is bytes:
        return bytes(data)
    is_constant = isinstance(data, memoryview) and isinstance(data.obj, (bytes, _Copy))
    return data if is_constant else joined([data])


def joined(pieces: Sequence[Bytes]) -> Bytes:
    """The `snapshot` of bytes that are in pieces."""
    size = sum(map(len, pieces))
    if size < _OWN_PAGES_BYTES:
        return b"".join(pieces)
    copy, position = allocate(size, _Copy), 0
    for piece in pieces:
        copy[position : position + len(piece)] = piece
        position += len(piece)
    return copy


def allocate(size: int, kind: type[mmap.mmap] = mmap.mmap) -> memoryview:
    """Allocate memory that is about to be filled. Raises `MemoryError`.

    The system provides memory page by page. With huge pages, this happens once per 2 MiB instead of 512
    times, which took longer than receiving the data. NumPy requests huge pages in the same way.
    """
    if size < _OWN_PAGES_BYTES:
        return memoryview(bytearray(size))
    # The range is only aligned to a huge page if its size is a multiple of one.
    whole = -(-size // _PAGE_BYTES) * _PAGE_BYTES
    try:
        pages = kind(-1, whole, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    except OSError as error:
        raise MemoryError(str(error)) from error
    # This is only a hint. It has no effect if the system has no huge pages.
    if hasattr(mmap, "MADV_HUGEPAGE"):
        with contextlib.suppress(OSError):
            pages.madvise(mmap.MADV_HUGEPAGE)
    return memoryview(pages)[:size]
