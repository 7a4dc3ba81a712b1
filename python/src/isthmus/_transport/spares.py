"""Keeps a few segments and fills them again, because new pages cost several times as much as a copy.

Each value in such a segment begins with a *claim*: the writer opens the file anew, and locks it with that
open file, which is all that readers get. The kernel keeps the lock until the last descriptor and the last
mapping of the open file have gone, in any process or socket. So the next claim succeeds only if nobody can
read the value. It also excludes other threads. `SpareSegments.swift` does the same in Swift.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import mmap
import os
import select
import sys
import time
from typing import TYPE_CHECKING, Final, NamedTuple

from .._base import limits
from . import mappings
from .spare_pool import SparePool

if TYPE_CHECKING:
    from _typeshed import HasFileno

_POPULATE_WRITE: Final = 23


class Spare:
    """A segment with the only mapping that can change it. Only the owner of a claim may write to `memory`."""

    def __init__(self, file: HasFileno, count: int) -> None:
        self.file = file
        pages = mmap.mmap(-1, mappings.room(count), mappings.PRIVATE)
        self.memory = mappings.map_file(file.fileno(), pages, count, mmap.MAP_SHARED)
        self.filled_at = time.monotonic()

    def seal(self) -> None:
        """Refuse all other writes from now on."""
        fcntl.fcntl(self.file, mappings.ADD_SEALS, mappings.SEALS_OF_SIZE | mappings.SEAL_FUTURE_WRITE)

    def claim(self) -> HasFileno:
        """The open file for the readers of the next value. Raises `BlockingIOError` while one is held."""
        claim = owning(os.open(f"/proc/self/fd/{self.file.fileno()}", os.O_RDONLY))
        fcntl.flock(claim, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return claim


class Refill(NamedTuple):
    """A claimed segment. Whoever writes to it keeps this, so that the claim lasts at least as long."""

    memory: memoryview
    #: The open file for the readers of the new value.
    claim: HasFileno


def owning(descriptor: int) -> HasFileno:
    """Closes the descriptor when it is freed. A `__del__` would swallow a Ctrl-C, and a file would warn."""
    if sys.platform != "linux":
        raise OSError("only Linux has segments")
    return select.epoll.fromfd(descriptor)


class _Spares(SparePool[Spare]):
    """The segments of this process."""

    def claim(self, count: int) -> Refill | None:
        """A segment of this size that nobody holds."""
        fitting = self.fitting(count)
        deadline = time.monotonic() + count / limits.SPARE_SEGMENT_BYTES_PER_SECOND_OF_WAITING
        while True:
            for spare in fitting:
                with contextlib.suppress(OSError):
                    claim = spare.claim()
                    spare.filled_at = time.monotonic()
                    return Refill(spare.memory, claim)
            if not fitting or time.monotonic() + limits.SPARE_SEGMENT_RETRY_SECONDS > deadline:
                return None
            time.sleep(limits.SPARE_SEGMENT_RETRY_SECONDS)

    def keep(self, file: HasFileno, count: int) -> HasFileno | None:
        """Seal and keep a new, filled file, and return its first claim. With None, it is unchanged."""
        if not self.makes_room(count) or not _is_supported():
            return None
        try:
            spare = Spare(file, count)
            claim = spare.claim()
            spare.seal()
        except OSError:
            return None
        self.add(spare)
        return claim


@functools.cache
def _is_supported() -> bool:
    """Whether a mapping keeps the lock of a closed claim here, and for no longer than it exists."""
    try:
        file = owning(mappings.memory_file(b"isthmus-test"))
        os.ftruncate(file.fileno(), 1)
        spare = Spare(file, 1)
        spare.seal()
        claim = spare.claim()
        view = mappings.map_file(claim.fileno(), mmap.mmap(-1, 1, mappings.PRIVATE), 1)
        del claim
        try:
            spare.claim()
        except BlockingIOError:
            del view
        else:
            return False
    except OSError:
        return False
    with contextlib.suppress(OSError):
        spare.claim()
        # This advice shows Linux 5.14. The first kernels with the seal mishandled private mappings.
        return bool(mappings.madvise(mappings.address(spare.memory), 1, _POPULATE_WRITE) == 0)
    return False


spares: Final = _Spares()
os.register_at_fork(after_in_child=spares.forget)
