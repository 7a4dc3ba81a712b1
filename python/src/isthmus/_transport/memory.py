"""Memory for received data that is too large for a buffer."""

from __future__ import annotations

import contextlib
import mmap
from typing import Final

#: From this size on, data gets separate pages, which are returned to the system when the value is dropped.
_OWN_PAGES_BYTES: Final = 4 << 20
_PAGE_BYTES: Final = 2 << 20


def allocate(size: int) -> memoryview:
    """Allocate memory that is about to be filled. Raises `MemoryError`.

    The system provides memory page by page. With huge pages, this happens once per 2 MiB instead of 512
    times, which took longer than receiving the data. NumPy requests huge pages in the same way.
    """
    if size < _OWN_PAGES_BYTES:
        return memoryview(bytearray(size))
    # The range is only aligned to a huge page if its size is a multiple of one.
    whole = -(-size // _PAGE_BYTES) * _PAGE_BYTES
    try:
        pages = mmap.mmap(-1, whole, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    except OSError as error:
        raise MemoryError(str(error)) from error
    # This is only a hint. It has no effect if the system has no huge pages.
    if hasattr(mmap, "MADV_HUGEPAGE"):
        with contextlib.suppress(OSError):
            pages.madvise(mmap.MADV_HUGEPAGE)
    return memoryview(pages)[:size]
