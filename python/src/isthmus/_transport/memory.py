"""Memory for data that is too large for a buffer."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os
import sys
import time
from collections.abc import Sequence
from typing import Any, Final

from .._protocol.wire import Bytes
from .spare_pool import SparePool

#: From this size on, data gets separate pages, which go back to the system after the value is dropped.
_OWN_PAGES_BYTES: Final = 4 << 20
_PAGE_BYTES: Final = 2 << 20
#: The owner of pages that nobody writes to any more has this attribute.
_IS_COPY: Final = "is_isthmus_copy"


class _Pages:
    """Private pages for one value at a time.

    All views of a value refer to its *owner*, so the owner is freed exactly when the pages would otherwise be
    unmapped. A forked child has its own copy of them.
    """

    def __init__(self, size: int) -> None:
        try:
            pages = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
        except OSError as error:
            raise MemoryError(str(error)) from error
        # This is only a hint. It has no effect if the system has no huge pages.
        if hasattr(mmap, "MADV_HUGEPAGE"):
            with contextlib.suppress(OSError):
                pages.madvise(mmap.MADV_HUGEPAGE)
        self.memory = memoryview(pages)
        self.filled_at = 0.0
        #: The size of the last value. All bytes after it are zero.
        self._used = 0
        #: Each owner refers to it. A weak reference to the owner would not do: in a cycle of garbage, that is
        #: cleared before a finalizer reads the value.
        self._token = object()
        self._unheld = sys.getrefcount(self._token)

    def claim(self, size: int) -> memoryview | None:
        """A view for the next value, unless the last one is still held or another thread claims them too."""
        owner: Any = (ctypes.c_ubyte * size).from_buffer(self.memory)
        owner.token = self._token
        if sys.getrefcount(self._token) != self._unheld + 1:
            return None
        self.filled_at = time.monotonic()
        # The owner still leads to all pages, so the end of a longer value must not stay in them.
        ctypes.memset(ctypes.addressof(owner) + size, 0, max(0, self._used - size))
        self._used = size
        return memoryview(owner).cast("B")


_spares: Final[SparePool[_Pages]] = SparePool()
os.register_at_fork(after_in_child=_spares.forget)


def snapshot(data: Bytes) -> Bytes:
    """A copy that never changes, for a scheduler that cannot be given shared memory."""
    if len(data) < _OWN_PAGES_BYTES or type(data) is bytes:
        return bytes(data)
    owner = data.obj if isinstance(data, memoryview) else None
    is_constant = isinstance(owner, bytes) or (isinstance(owner, ctypes.Array) and hasattr(owner, _IS_COPY))
    return data if is_constant else joined([data])


def joined(pieces: Sequence[Bytes]) -> Bytes:
    """The `snapshot` of bytes that are in pieces."""
    size = sum(map(len, pieces))
    if size < _OWN_PAGES_BYTES:
        return b"".join(pieces)
    copy, position = allocate(size), 0
    setattr(copy.obj, _IS_COPY, True)
    for piece in pieces:
        copy[position : position + len(piece)] = piece
        position += len(piece)
    return copy


def allocate(size: int) -> memoryview:
    """Memory that is about to be filled, and may have the bytes of a dropped value. Raises `MemoryError`.

    The system provides memory page by page. With huge pages, this happens once per 2 MiB instead of 512
    times, which took longer than receiving the data. NumPy requests huge pages in the same way.
    """
    if size < _OWN_PAGES_BYTES:
        return memoryview(bytearray(size))
    # The range is only aligned to a huge page if its size is a multiple of one.
    whole = -(-size // _PAGE_BYTES) * _PAGE_BYTES
    for spare in _spares.fitting(whole):
        if view := spare.claim(size):
            return view
    pages = _Pages(whole)
    view = pages.claim(size)
    assert view is not None
    # In an executor, they would count towards the memory limit of the next task.
    if "_isthmus" not in sys.modules and _spares.makes_room(whole):
        _spares.add(pages)
    return view
