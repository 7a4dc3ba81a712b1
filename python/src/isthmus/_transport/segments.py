"""Shared memory for large values, which a Unix socket passes on without a copy.

A segment is a sealed file without a name (memfd_create(2)). No process can change it, and the system frees it
when its last user has gone, however that user ended.
"""

from __future__ import annotations

import _thread
import contextlib
import ctypes
import fcntl
import mmap
import os
import resource
import select
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from .._base import limits
from .._protocol.wire import Bytes

if TYPE_CHECKING:
    from _typeshed import HasFileno

# Constants of Linux, which not every build of Python has.
_ADD_SEALS, _GET_SEALS, _SEALS = 1033, 1034, 0b1111
_FIXED, _NORESERVE = 0x10, 0x4000
_CLOSE_ON_EXEC, _ALLOW_SEALING = 1, 2
_POPULATE_READ, _COLLAPSE = 22, 25
_HUGE_PAGE = 2 << 20

_libc: Final = ctypes.CDLL(None, use_errno=True)
_HAS_SEGMENTS: Final = hasattr(_libc, "memfd_create") and hasattr(select, "epoll")
_mmap: Final = _libc.mmap
_mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
_mmap.restype = ctypes.c_void_p
# Unlike the method of `mmap`, this releases the GIL.
_madvise: Final = _libc.madvise
_madvise.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]


class _Shared(mmap.mmap):
    """The mapping of a segment that this process has made, and can pass on."""

    #: Only closes the descriptor when it is freed. A `__del__` would swallow a Ctrl-C, and a file would warn.
    owner: HasFileno
    #: The size of the segment in bytes.
    count: int


def snapshot(data: Bytes) -> Bytes:
    """A copy that never changes. It is in a segment if it is large, unless the system refuses."""
    if len(data) < limits.SEGMENT_BYTES_MIN or not _HAS_SEGMENTS:
        return bytes(data)
    if isinstance(data, memoryview) and descriptor_of(data) is not None:
        return data
    return joined([data])


def joined(pieces: Sequence[Bytes]) -> Bytes:
    """The `snapshot` of large bytes that are in pieces."""
    if _HAS_SEGMENTS:
        with contextlib.suppress(OSError):
            return _create([memoryview(piece) for piece in pieces])
    return b"".join(pieces)


def _create(pieces: list[memoryview]) -> memoryview:
    count = sum(map(len, pieces))
    pages = _Shared(-1, _room(count), mmap.MAP_PRIVATE | _NORESERVE)
    pages.count = count
    # The Python of conda-forge has no `os.memfd_create`.
    file = _libc.memfd_create(b"isthmus-value", _CLOSE_ON_EXEC | _ALLOW_SEALING)
    if file < 0:
        raise OSError(ctypes.get_errno(), "a segment cannot be created")
    if sys.platform == "linux":
        pages.owner = select.epoll.fromfd(file)
    # A new descriptor has the lowest free number.
    if file >= resource.getrlimit(resource.RLIMIT_NOFILE)[0] // limits.SEGMENT_DESCRIPTOR_SHARE:
        raise OSError("the program needs the remaining descriptors")
    os.ftruncate(file, count)
    view = _map(file, pages, count)
    _fill(file, view, pieces)
    fcntl.fcntl(file, _ADD_SEALS, _SEALS)
    return view.toreadonly()


def _fill(file: int, mapping: memoryview, pieces: list[memoryview]) -> None:
    """Copy the data into the file, like `segment.c`.

    After an interrupt, the second thread may write one more step. `mapping` keeps the file open for it.
    """
    starts = list(range(0, len(mapping), limits.SEGMENT_FILL_STEP_BYTES))[::-1]
    unwritten = set(starts)
    is_helping = _thread.allocate_lock()

    def write() -> None:
        while True:
            try:
                start = starts.pop()
            except IndexError:
                return
            _write_step(file, mapping, start, pieces)
            unwritten.discard(start)

    def assist() -> None:
        with is_helping, contextlib.suppress(OSError):
            write()

    try:
        if len(mapping) >= limits.SEGMENT_TWO_THREADS_BYTES_MIN:
            with contextlib.suppress(RuntimeError):
                _thread.start_new_thread(assist, ())
        write()
    finally:
        starts.clear()
    with is_helping:
        if unwritten:
            raise OSError("a segment cannot be filled")


def _write_step(file: int, mapping: memoryview, start: int, pieces: list[memoryview]) -> None:
    """Write to a part of the file, in huge pages. If the system refuses those, it only takes longer."""
    end = min(start + limits.SEGMENT_FILL_STEP_BYTES, len(mapping))
    address, length = _address(mapping) + start, (end - start) // _HUGE_PAGE * _HUGE_PAGE
    # The system refuses a range without any page.
    for offset in range(0, length, _HUGE_PAGE):
        _madvise(address + offset, 1, _POPULATE_READ)
    _madvise(address, length, _COLLAPSE)
    position = 0
    for piece in pieces:
        while start < min(end, position + len(piece)):
            start += os.pwrite(file, piece[start - position : end - position], start)
        position += len(piece)


def descriptor_of(view: memoryview) -> int | None:
    """The descriptor of a `snapshot` in a segment. It is valid while the view exists."""
    pages = view.obj
    return pages.owner.fileno() if isinstance(pages, _Shared) and pages.count == len(view) else None


def view_of(descriptor: int) -> memoryview | None:
    """Map a received segment with copy on write, and close the descriptor. None if that is impossible."""
    try:
        if fcntl.fcntl(descriptor, _GET_SEALS) & _SEALS != _SEALS:
            return None
        count = os.fstat(descriptor).st_size
        return _map(descriptor, mmap.mmap(-1, _room(count), mmap.MAP_PRIVATE | _NORESERVE), count)
    except OSError:
        return None
    finally:
        os.close(descriptor)


def _room(count: int) -> int:
    """The address space for a segment. A huge page is only mapped as a whole at a multiple of its size."""
    return count if count < _HUGE_PAGE else count + _HUGE_PAGE


def _map(descriptor: int, pages: mmap.mmap, count: int) -> memoryview:
    """Replace pages by those of a file. Python's own `mmap` would keep a descriptor for each value."""
    skipped = -_address(pages) % _HUGE_PAGE if len(pages) > count else 0
    start = _address(pages) + skipped
    flags = mmap.MAP_PRIVATE | _NORESERVE | _FIXED
    if _mmap(start, count, mmap.PROT_READ | mmap.PROT_WRITE, flags, descriptor, 0) != start:
        raise OSError(ctypes.get_errno(), "a segment cannot be mapped")
    return memoryview(pages)[skipped : skipped + count]


def _address(memory: mmap.mmap | memoryview) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(memory))
