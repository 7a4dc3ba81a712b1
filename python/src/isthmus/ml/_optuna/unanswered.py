"""Ends the wait of a trial whose study was lost after it had got the question."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

import isthmus

#: How often a trial that waits looks whether its study is still there. Answers take milliseconds.
LOOK_SECONDS: Final = 2.0


class Lookout:
    """One thread for all questions of the process: a thread for each would cost more than the question."""

    def __init__(self) -> None:
        self._begin()
        os.register_at_fork(after_in_child=self._begin)

    def _begin(self) -> None:
        self._lock = threading.Lock()
        self._looks: set[Callable[[], None]] = set()
        self._thread: threading.Thread | None = None

    @contextmanager
    def calling(self, look: Callable[[], None]) -> Iterator[None]:
        """Call `look` now and then, until the block ends."""
        try:
            with self._lock:
                self._looks.add(look)
                if self._thread is None:
                    self._thread = threading.Thread(target=self._run, name="isthmus-optuna", daemon=True)
                    self._thread.start()
            yield
        finally:
            self._looks.discard(look)

    def _run(self) -> None:
        while True:
            time.sleep(LOOK_SECONDS)
            with self._lock:
                looks = self._looks.copy()
                if not looks:
                    self._thread = None
                    return
            for look in looks:
                # The end of the client ends the wait by itself.
                with suppress(isthmus.ClusterError, RuntimeError):
                    look()


lookout: Final = Lookout()
