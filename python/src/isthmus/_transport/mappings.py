"""Maps memory files so that they can have huge pages, and without a descriptor for each mapping."""

from __future__ import annotations

import ctypes
import mmap
from typing import Final

# Constants of Linux, which not every build of Python has.
ADD_SEALS, GET_SEALS = 1033, 1034
#: The seals against further seals, shrinking and growing.
SEALS_OF_SIZE: Final = 0b111
#: The seal against all writes, and the one that exempts the mappings that exist already.
SEAL_WRITE, SEAL_FUTURE_WRITE = 0x8, 0x10
DISCARD, POPULATE_READ, COLLAPSE = 4, 22, 25
HUGE_PAGE: Final = 2 << 20
_FIXED, _NORESERVE = 0x10, 0x4000
_CLOSE_ON_EXEC, _ALLOW_SEALING = 1, 2
#: The flags of a mapping with copy on write.
PRIVATE: Final = mmap.MAP_PRIVATE | _NORESERVE

libc: Final = ctypes.CDLL(None, use_errno=True)
_mmap: Final = libc.mmap
_mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
_mmap.restype = ctypes.c_void_p
# Unlike the method of `mmap`, this releases the GIL.
madvise: Final = libc.madvise
madvise.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
#: More than a `Py_buffer` has.
_BUFFER_WORDS: Final = 16
_get_buffer: Final = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.py_object, ctypes.c_void_p, ctypes.c_int)(
    ("PyObject_GetBuffer", ctypes.pythonapi)
)
_release_buffer: Final = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("PyBuffer_Release", ctypes.pythonapi))


def memory_file(name: bytes) -> int:
    """The descriptor of a new file that can be sealed. Raises `OSError`."""
    # The Python of conda-forge has no `os.memfd_create`.
    file: int = libc.memfd_create(name, _CLOSE_ON_EXEC | _ALLOW_SEALING)
    if file < 0:
        raise OSError(ctypes.get_errno(), "a segment cannot be created")
    return file


def room(count: int) -> int:
    """The address space for a segment. A huge page is only mapped as a whole at a multiple of its size."""
    return count if count < HUGE_PAGE else count + HUGE_PAGE


def map_file(descriptor: int, pages: mmap.mmap, count: int, flags: int = PRIVATE) -> memoryview:
    """Replace pages by those of a file. Python's own `mmap` would keep a descriptor for each value."""
    skipped = -address(pages) % HUGE_PAGE if len(pages) > count else 0
    start = address(pages) + skipped
    if _mmap(start, count, mmap.PROT_READ | mmap.PROT_WRITE, flags | _FIXED, descriptor, 0) != start:
        raise OSError(ctypes.get_errno(), "a segment cannot be mapped")
    return memoryview(pages)[skipped : skipped + count]


def address(memory: mmap.mmap | memoryview) -> int:
    """Where writable memory begins."""
    return ctypes.addressof(ctypes.c_char.from_buffer(memory))


def copy(source: memoryview, target: memoryview) -> None:
    """Like `target[:] = source`, but releases the GIL. Both are contiguous bytes."""
    if len(source) != len(target):
        raise ValueError(f"{len(source)} bytes cannot replace {len(target)}")
    # `address` refuses memory that is read-only. The first field of a `Py_buffer` is the address.
    buffer = (ctypes.c_void_p * _BUFFER_WORDS)()
    try:
        _get_buffer(source, buffer, 0)
        ctypes.memmove(address(target), ctypes.c_void_p(buffer[0]), len(source))
    finally:
        _release_buffer(buffer)
