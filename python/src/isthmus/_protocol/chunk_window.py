"""How many chunks a receiver may have requested. `ChunkWindow.swift` has the same rule, and its reasons."""

from __future__ import annotations

import math
from collections import deque

from .._base import limits


class ChunkWindow:
    """What the link carries in its shortest round trip plus a small delay. Times are in seconds."""

    def __init__(self) -> None:
        self.size: int = limits.WINDOW_CHUNKS_MIN
        #: For each unanswered chunk: when it was requested, how many were open with it, whether no answer had
        #: come since the link was idle, and whether it filled the window.
        self._open: deque[tuple[float, int, bool, bool]] = deque()
        self._is_in_burst = True
        self._shortest = math.inf

    @property
    def has_room(self) -> bool:
        """Whether a further chunk may be requested."""
        return len(self._open) < self.size

    def add(self, now: float) -> None:
        """Note a request."""
        queued = len(self._open) + 1
        self._is_in_burst |= queued == 1
        self._open.append((now, queued, self._is_in_burst, queued >= self.size))

    def answer_oldest(self, now: float) -> None:
        """Note the arrival of a chunk."""
        self._is_in_burst = False
        sent_at, queued, was_in_burst, filled_window = self._open.popleft()
        took = max(1e-9, now - sent_at)
        shortest = self._shortest = min(self._shortest, took)
        allowed = shortest + max(limits.CHUNK_QUEUE_SECONDS, shortest / 2)
        if took <= allowed:
            fitting = math.ceil(queued * min(2, allowed / took))
            self.size = min(max(self.size, fitting), limits.WINDOW_CHUNKS_MAX)
        elif filled_window or not self._open:
            fitting = int(queued * allowed / (took - shortest if was_in_burst else took))
            self.size = max(min(self.size, fitting), limits.WINDOW_CHUNKS_MIN)
