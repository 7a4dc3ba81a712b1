"""Warns if a call writes to a large array among its arguments. loky refuses that, and here it is lost."""

from __future__ import annotations

import gc
import itertools
import mmap
import os
import sys
import types
import zlib
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from isthmus_bridge.pickles import mapped
from isthmus_bridge.runtime import guests

from . import limits

#: They have no arrays, or their attributes lead to the whole program.
_LEAVES: Final = (int, float, str, bytes, type(None), type, types.ModuleType, types.FrameType)
#: The last byte of an entry of /proc/self/pagemap has the flags: present, swapped, and page of a file.
_NOT_PRIVATE: Final = bytes(flags for flags in range(256) if not flags & 0xC0 or flags & 0x20)
_ENTRY_BYTES: Final = 8


@contextmanager
def reported(calls: list[Any]) -> Generator[None]:
    """Around the calls of one batch."""
    checks = [_change_test(array) for array in _large_arrays(calls)]
    yield
    if any(has_changed() for has_changed in checks):
        guests.warn_client(
            "a call of joblib.Parallel has written to a large array among its arguments. The change does "
            "not reach your program, and only some later calls see it. Return the values, write to a copy, "
            "or pass a numpy.memmap"
        )


def _large_arrays(calls: list[Any]) -> list[Any]:
    """Also those inside frames, models and closures."""
    kind = getattr(sys.modules.get("numpy"), "ndarray", None)
    if kind is None:
        return []
    found = []
    seen: set[int] = set()
    due = calls[: limits.SEARCHED_ITEMS_MAX]
    for value in itertools.islice(due, limits.CHECKED_OBJECTS_MAX):
        if id(value) in seen or issubclass(type(value), _LEAVES):
            continue
        seen.add(id(value))
        if not issubclass(type(value), kind):
            due += _parts(value)[: limits.SEARCHED_ITEMS_MAX]
        elif value.nbytes > limits.READ_ONLY_BYTES and value.flags.writeable and value.flags.forc:
            # A write to a mapped file is not lost.
            found += [] if value.dtype.hasobject or mapped.mapping_of(value) is not None else [value]
    return found


def _parts(value: Any) -> list[Any]:
    if type(value) is types.FunctionType:
        return [value.__closure__]
    if type(value) in {list, tuple}:
        return list(value[: limits.SEARCHED_ITEMS_MAX])
    return gc.get_referents(value)


def _change_test(array: Any) -> Callable[[], bool]:
    """A write to shared memory gives this process its own page, which shows without reading the data."""
    start = array.__array_interface__["data"][0]
    # The pages at both ends may also have other values.
    pages = range(-(-start // mmap.PAGESIZE), (start + array.nbytes) // mmap.PAGESIZE)
    # A page that is not mapped yet has no flags.
    data = sys.modules["numpy"].asarray(array).ravel("K").view("u1")
    data[array.nbytes // 2].item()
    try:
        is_private = _has_private_pages(pages[len(pages) // 2 - 1 : len(pages) // 2 + 2])
    except OSError:
        # Reading all shared data for each batch would cost more than most calls.
        return lambda: False
    if not is_private:
        edges = (data[: mmap.PAGESIZE], data[-mmap.PAGESIZE :])
        return partial(_is_written, pages, edges, list(map(zlib.crc32, edges)))
    checksum = zlib.crc32(data)
    return lambda: zlib.crc32(data) != checksum


def _is_written(pages: range, edges: tuple[Any, ...], before: list[int]) -> bool:
    return _has_private_pages(pages) or list(map(zlib.crc32, edges)) != before


def _has_private_pages(pages: range) -> bool:
    with open("/proc/self/pagemap", "rb", 0) as file:
        entries = os.pread(file.fileno(), len(pages) * _ENTRY_BYTES, pages.start * _ENTRY_BYTES)
    return bool(entries[_ENTRY_BYTES - 1 :: _ENTRY_BYTES].translate(None, _NOT_PRIVATE))
