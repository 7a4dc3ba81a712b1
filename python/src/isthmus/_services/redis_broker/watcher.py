"""A thread that waits for new entries in streams. It takes none, so a wait can end at any time."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from queue import SimpleQueue

from ...errors import ServiceError
from . import limits
from .address import Address
from .connection import Connection


class Watcher:
    """Calls `report` once for each `watch`: when there may be a new entry, and after a while anyway."""

    def __init__(self, address: Address, report: Callable[[], None]) -> None:
        self.connection = Connection(address)
        self._report = report
        self._wishes: SimpleQueue[dict[str, bytes] | None] = SimpleQueue()
        threading.Thread(target=self._run, name="isthmus-redis-watcher", daemon=True).start()

    def watch(self, positions: dict[str, bytes]) -> None:
        """Wait for an entry after any of these."""
        self._wishes.put(positions)

    def stop(self) -> None:
        """The thread ends, and does not keep its connection for the rest of its present wait."""
        self._wishes.put(None)
        self.connection.interrupt()

    def _run(self) -> None:
        block = round(limits.REDIS_WATCH_SECONDS * 1000)
        while (positions := self._wishes.get()) is not None:
            try:
                self.connection.command(
                    "XREAD", "COUNT", 1, "BLOCK", block, "STREAMS", *positions, *positions.values()
                )
            except ServiceError:
                # The next call of the script meets the same trouble, and reports it.
                time.sleep(limits.REDIS_RETRY_SECONDS)
            self._report()
        self.connection.close()
