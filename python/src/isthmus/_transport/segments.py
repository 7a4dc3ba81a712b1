"""Shared memory for large values, which a Unix socket passes on without a copy.

A segment is a sealed file without a name (memfd_create(2)). It does not change while anybody holds it, and
the system frees it when its last user has gone, however that user ended. Its writer may be that last user;
see `spares`.
"""

from __future__ import annotations

import _thread
import contextlib
import fcntl
import functools
import math
import mmap
import os
import resource
import select
import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from .._base import limits
from .._protocol.wire import Bytes
from . import mappings
from .spares import Refill, owning, spares

if TYPE_CHECKING:
    from _typeshed import HasFileno

_HAS_SEGMENTS: Final = hasattr(mappings.libc, "memfd_create") and hasattr(select, "epoll")


class _Shared(mmap.mmap):
    """The mapping of a segment that this process has made, and can pass on."""

    #: Closes the descriptor when it is freed.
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
    if refill := spares.claim(count):
        view = _view(refill.claim, count)
        _fill(count, _refill_step(count), functools.partial(_copy_step, refill, pieces))
        return view.toreadonly()
    file = owning(mappings.memory_file(b"isthmus-value"))
    os.ftruncate(file.fileno(), count)
    view = _view(file, count)
    _fill(count, limits.SEGMENT_FILL_STEP_BYTES, functools.partial(_write_step, file, view, pieces))
    if first := spares.keep(file, count):
        return _view(first, count).toreadonly()
    fcntl.fcntl(file, mappings.ADD_SEALS, mappings.SEALS_OF_SIZE | mappings.SEAL_WRITE)
    return view.toreadonly()


def _refill_step(count: int) -> int:
    """The size of equal steps in whole huge pages, of which two threads get the same number."""
    if count < limits.SEGMENT_TWO_THREADS_BYTES_MIN:
        return count
    is_in_task = "_isthmus" in sys.modules
    most = limits.SPARE_SEGMENT_STEP_IN_TASK_BYTES if is_in_task else limits.SPARE_SEGMENT_STEP_BYTES
    steps = 2 * math.ceil(count / (2 * most))
    return math.ceil(count / steps / mappings.HUGE_PAGE) * mappings.HUGE_PAGE


def _view(file: HasFileno, count: int) -> memoryview:
    # A new descriptor has the lowest free number.
    if file.fileno() >= resource.getrlimit(resource.RLIMIT_NOFILE)[0] // limits.SEGMENT_DESCRIPTOR_SHARE:
        raise OSError("the program needs the remaining descriptors")
    pages = _Shared(-1, mappings.room(count), mappings.PRIVATE)
    pages.owner = file
    pages.count = count
    return mappings.map_file(file.fileno(), pages, count)


def _fill(count: int, step: int, write_step: Callable[[int, int], None]) -> None:
    """Have a segment written in steps, like `segment.c`.

    After an interrupt, the second thread may write one more step. `write_step` must keep its file open.
    """
    starts = list(range(0, count, step))[::-1]
    unwritten = set(starts)
    is_helping = _thread.allocate_lock()

    def write() -> None:
        while True:
            try:
                start = starts.pop()
            except IndexError:
                return
            write_step(start, min(start + step, count))
            unwritten.discard(start)

    def assist() -> None:
        with is_helping, contextlib.suppress(OSError):
            write()

    try:
        if count >= limits.SEGMENT_TWO_THREADS_BYTES_MIN:
            with contextlib.suppress(RuntimeError):
                _thread.start_new_thread(assist, ())
        write()
    finally:
        starts.clear()
    with is_helping:
        if unwritten:
            raise OSError("a segment cannot be filled")


def _write_step(file: HasFileno, mapping: memoryview, pieces: list[memoryview], start: int, end: int) -> None:
    """Write to a part of a new file, in huge pages. If the system refuses those, it only takes longer."""
    address = mappings.address(mapping) + start
    length = (end - start) // mappings.HUGE_PAGE * mappings.HUGE_PAGE
    # The system refuses a range without any page.
    for offset in range(0, length, mappings.HUGE_PAGE):
        mappings.madvise(address + offset, 1, mappings.POPULATE_READ)
    mappings.madvise(address, length, mappings.COLLAPSE)
    position = 0
    for piece in pieces:
        while start < min(end, position + len(piece)):
            start += os.pwrite(file.fileno(), piece[start - position : end - position], start)
        position += len(piece)


def _copy_step(refill: Refill, pieces: list[memoryview], start: int, end: int) -> None:
    """Overwrite a part of a segment that is claimed."""
    address = mappings.address(refill.memory) + start
    length = end - start
    # Shared memory is mapped writable even for a read, and then many small pages at a time.
    mappings.madvise(address, length, mappings.POPULATE_READ)
    position = 0
    for piece in pieces:
        if start < min(end, position + len(piece)):
            part = piece[start - position : end - position]
            mappings.copy(part, refill.memory[start : start + len(part)])
            start += len(part)
        position += len(piece)
    # Mapped pages would count as resident memory, and therefore towards the memory limit of a task. The
    # small pages behind the last huge one stay, because mapping them takes as long as copying several MB.
    mappings.madvise(address, length - length % mappings.HUGE_PAGE, mappings.DISCARD)


def descriptor_of(view: memoryview) -> int | None:
    """The descriptor of a `snapshot` in a segment. It is valid while the view exists."""
    pages = view.obj
    if not isinstance(pages, _Shared) or pages.count != len(view):
        return None
    return pages.owner.fileno()


def view_of(descriptor: int) -> memoryview | None:
    """Map a received segment with copy on write, and close the descriptor. None if that is impossible."""
    try:
        seals = fcntl.fcntl(descriptor, mappings.GET_SEALS)
        is_protected = seals & (mappings.SEAL_WRITE | mappings.SEAL_FUTURE_WRITE)
        if not is_protected or seals & mappings.SEALS_OF_SIZE != mappings.SEALS_OF_SIZE:
            return None
        count = os.fstat(descriptor).st_size
        return mappings.map_file(descriptor, mmap.mmap(-1, mappings.room(count), mappings.PRIVATE), count)
    except OSError:
        return None
    finally:
        os.close(descriptor)
