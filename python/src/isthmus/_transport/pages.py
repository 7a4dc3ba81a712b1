"""Has the system provide the pages of a value that arrives, shortly before they are written.

Clearing them can take longer than receiving their bytes. This way it happens without the GIL, for which small
tasks would wait, and in two threads. `cposix_arrival_room` does the same for stores.
"""

from __future__ import annotations

import _thread
import contextlib
import ctypes
import sys
from queue import SimpleQueue
from typing import Final

from .._base import limits

_HUGE_PAGE: Final = 2 << 20
#: How far the second thread is ahead, so that the two do not meet.
_AHEAD_BYTES: Final = 4 * _HUGE_PAGE
#: Of Linux 5.14. Where it is refused, the pages come when they are written.
_POPULATE_WRITE: Final = 23
_IS_LINUX: Final = sys.platform == "linux"
# Unlike the method of `mmap`, this releases the GIL.
_madvise: Final = ctypes.CDLL(None).madvise
_madvise.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]


class Pages:
    """Serves one transfer, and has to be closed."""

    def __init__(self) -> None:
        self._ahead: SimpleQueue[memoryview | None] = SimpleQueue()
        self._has_helper = False

    def reach(self, memory: memoryview, offset: int) -> None:
        """The bytes from `offset` on are about to be written."""
        if offset % _HUGE_PAGE or not _IS_LINUX:
            return
        if len(memory) >= limits.SEGMENT_TWO_THREADS_BYTES_MIN and self._ahead.empty():
            self._ahead.put(memory[offset + _AHEAD_BYTES :])
            if not self._has_helper:
                self._has_helper = True
                # Without that thread, this one provides all pages.
                with contextlib.suppress(RuntimeError):
                    _thread.start_new_thread(self._provide_ahead, ())
        _provide(memory[offset:])

    def close(self) -> None:
        """Let the second thread end."""
        self._ahead.put(None)

    def _provide_ahead(self) -> None:
        while (memory := self._ahead.get()) is not None:
            _provide(memory)


def _provide(memory: memoryview) -> None:
    if len(memory) >= _HUGE_PAGE:
        _madvise(ctypes.addressof(ctypes.c_char.from_buffer(memory)), _HUGE_PAGE, _POPULATE_WRITE)
