"""Keeps a `map` going while object stores cannot spill.

Later results can fill a store, so that the next one in order finds no room. They are then fetched, and
released in the cluster. Otherwise they stay there, because a store can spill them and the client cannot.
"""

from __future__ import annotations

import time
from collections import deque

from ..._base import limits
from ..._session.future_internals import release
from ..._session.task_table import is_unfetched
from ...errors import ClusterError
from .. import memory
from ..submitter import Submitter
from .pace import Chunk


class Room:
    """Watches the waits of one `map` in a session that has large values."""

    def __init__(self, submitter: Submitter) -> None:
        self._submitter = submitter
        self._awaited = 0
        self._check_at = 0.0
        self._is_short = False

    def tend(self, awaited: int, pending: deque[Chunk], seconds: float | None) -> float:
        """Make room if the task `awaited` may need it. Returns how long to wait before the next call.

        `seconds` is the time that the map has left.
        """
        now = time.monotonic()
        if awaited == self._awaited and now >= self._check_at:
            self._take_out(pending, limits.ROOM_ANSWER_SECONDS if seconds is None else seconds)
        if awaited != self._awaited or now >= self._check_at:
            self._awaited, self._check_at = awaited, now + limits.ROOM_CHECK_SECONDS
        end = self._check_at if seconds is None else min(self._check_at, now + seconds)
        return max(0.0, end - time.monotonic())

    def _take_out(self, pending: deque[Chunk], seconds: float) -> None:
        # A copy, because another thread may take results.
        ended = [chunk for chunk in pending.copy() if chunk.future.done() and not chunk.is_released]
        if not ended or not self._lacks_room(seconds):
            return
        for chunk in ended:
            if is_unfetched(chunk.future):
                self._submitter.engine.fetch(chunk.future)
            else:
                chunk.is_released = True
                release(chunk.future)

    def _lacks_room(self, seconds: float) -> bool:
        # The shutdown fetches all results anyway, and takes no more questions.
        if self._is_short or self._submitter.engine.is_shut:
            return True
        try:
            stores = memory.ask(self._submitter, min(seconds, limits.ROOM_ANSWER_SECONDS))
        except (ClusterError, RuntimeError):
            # If the session has ended, the futures say so.
            return False
        self._is_short = any(store.trouble for store in stores)
        return self._is_short
