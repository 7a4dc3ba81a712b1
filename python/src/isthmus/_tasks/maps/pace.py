"""Decides how far `map` reads ahead, from the run time of elements and the size of their data and results."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from isthmus_bridge.base.machine import cores

from ..._session.task_table import is_unfetched, size_of
from ...future import Future
from . import limits

Columns = Sequence[Sequence[Any]]

#: Calls that are sent one by one while little is known about them. The second number is used per slot, if the
#: number of slots is known, until the first result has shown that results are small.
_PROBES: Final = 64
_PROBES_PER_SLOT: Final = 4
#: Chunks per slot that may be running or not yet taken, however large their results are.
_CHUNKS_PER_SLOT_MIN: Final = 2
#: Calls per seat of the option `concurrency`. Beyond those that run, as many wait, so that no seat is idle,
#: and as many have ended without being noticed yet.
_CALLS_PER_SEAT: Final = 3
#: The assumed size of a result that stayed in the cluster. Until it arrives, only its being large is known.
_UNFETCHED_BYTES: Final = limits.LOOKAHEAD_BYTES_MAX // 4


class Chunk:
    """A task with several elements. They are kept in case the chunk has to be split."""

    __slots__ = ("columns", "future", "is_known", "is_released", "length", "size")

    def __init__(self, future: Future[Any], columns: Columns, length: int) -> None:
        self.future = future
        self.columns = columns
        self.length = length
        self.size = size_of(future)
        #: Whether its measurements have been used.
        self.is_known = False
        #: Whether the cluster was told that it need not keep the result.
        self.is_released = False


class Pace:
    """Decides how many elements the next chunk gets, and how many chunks may be pending."""

    def __init__(
        self, fixed: int | None, remaining: int | None, slots: int | None = None, seats: int = 1
    ) -> None:
        self.fixed = fixed
        self.remaining = remaining
        self.slots = slots or cores()
        self.length = fixed or 1
        self.chunks = _PROBES_PER_SLOT * self.slots
        self.chunks_min = _CHUNKS_PER_SLOT_MIN * self.slots
        if slots is None:
            self.chunks = self.chunks_min = max(_PROBES, self.chunks)
        self._chunks_max = limits.LOOKAHEAD_CHUNKS_MAX
        if seats > 1:
            self.chunks = max(self.chunks, _CALLS_PER_SEAT * seats * self.slots)
            # Large results must not leave the seats of the first slot empty.
            self.chunks_min = max(self.chunks_min, seats)
            self._chunks_max *= seats
        #: Whether the last call had to be a task of its own; the next one probably has to, too.
        self.is_single = False
        self.element_seconds = 0.0
        self.element_bytes = 0.0
        self._submitted = 0
        self._length_max = self.length
        #: Whether the last chunk waited so long for a slot that most of the running ones must be waiting too.
        self._is_backlog = False
        self._is_full = False

    def next_length(self) -> int:
        """The number of elements of the next chunk."""
        if self.fixed:
            return self.fixed
        length = 1 if self.is_single else self.length
        if self.remaining is not None:
            # Use smaller chunks towards the end, so that all slots finish at the same time.
            length = min(length, max(1, self.remaining // (4 * self.slots)))
        return length

    def submitted(self, chunk: Chunk) -> None:
        """A chunk was submitted."""
        self._submitted += chunk.length
        self._choose_length()
        if self.remaining is not None:
            self.remaining = max(0, self.remaining - chunk.length)

    def finished(self, chunk: Chunk) -> None:
        """A chunk has ended: use its measurements once."""
        outcome = None if chunk.is_known else chunk.future.outcome
        if outcome is None:
            return
        self.weigh(chunk)
        chunk.is_known = True
        seconds = outcome.ran / chunk.length
        known = self.element_seconds
        self.element_seconds = seconds if not known else known + (seconds - known) / 4
        if chunk.length * self.element_bytes * _PROBES < limits.LOOKAHEAD_BYTES_MAX:
            self.chunks = max(self.chunks, _PROBES)
        if outcome.waited < max(outcome.ran, limits.CHUNK_SECONDS):
            # The chunk hardly waited, so the cluster can take more chunks at once.
            self.chunks = min(self.chunks + 1, max(self.chunks, self._chunks_max))
        self._is_backlog = outcome.waited > 2 * max(outcome.ran, limits.CHUNK_SECONDS)
        self._length_max = min(8 * self.length, limits.CHUNK_ELEMENTS_MAX)
        self._choose_length()

    def _choose_length(self) -> None:
        earlier = self._submitted * self.element_seconds / self.slots
        run = min(max(earlier / limits.CHUNK_SHARE, limits.CHUNK_SECONDS), limits.CHUNK_SECONDS_MAX)
        wanted = run / max(self.element_seconds, 1e-9)
        wanted = min(wanted, limits.CHUNK_BYTES_MAX / max(self.element_bytes, 1.0))
        self.length = max(1, min(int(wanted), self._length_max))

    def weigh(self, chunk: Chunk) -> None:
        """Update the size per element from the chunk and its result."""
        future = chunk.future
        came = _UNFETCHED_BYTES if is_unfetched(future) else size_of(future)
        self.element_bytes = max(max(chunk.size, came) / chunk.length, self.element_bytes * 3 / 4)

    def has_room(self, running: int, chunks: int, elements: int, buffersize: int | None) -> bool:
        """Whether another chunk may be sent, given the running chunks and the results not yet taken."""
        if buffersize is not None:
            return elements < buffersize
        # A backlog is refilled a quarter at a time, because each refill wakes the scheduler and this client.
        self._is_full = running >= (
            self.chunks * 3 // 4 if self._is_full and self._is_backlog else self.chunks
        )
        if self._is_full or elements >= limits.LOOKAHEAD_ELEMENTS_MAX:
            return False
        return chunks < self.chunks_min or elements * self.element_bytes < limits.LOOKAHEAD_BYTES_MAX
