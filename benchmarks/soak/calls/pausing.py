"""Pauses the processes of a round with SIGSTOP."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import threading
import time
from pathlib import Path

from ..records import Log
from .plan import PAUSE_SECONDS, Pause


def children(pid: int) -> list[int]:
    found: list[int] = []
    for thread in Path(f"/proc/{pid}/task").glob("*"):
        # The thread may end meanwhile.
        with contextlib.suppress(OSError):
            found += map(int, (thread / "children").read_text().split())
    return sorted(found)


class Pauser:
    """`pids` has the processes of each role but the executors, which come and go.

    Callers pause no callers, because two that had paused each other would never continue.
    """

    def __init__(self, folder: Path, log: Log, pids: dict[str, list[int]]) -> None:
        self._folder, self._log, self._pids = folder, log, pids
        self._timers: list[threading.Timer] = []

    def begin(self, pause: Pause, executor: int | None = None) -> None:
        """Returns at once, and a timer ends the pause. With `executor`, it hits that one or its worker."""
        executors = {child: worker for worker in self._pids["worker"] for child in children(worker)}
        pids = list(executors) if pause.role == "executor" else self._pids[pause.role]
        if executor in executors and pause.role in ("executor", "worker"):
            pids = [executor if pause.role == "executor" else executors[executor]]
        if not pids:
            return
        pid = pids[pause.choice % len(pids)]
        # Of two pauses at once, the shorter would end both. So a short one is left out, and a long one waits.
        lock = os.open(self._folder / f"{pid}.pause", os.O_WRONLY | os.O_CREAT)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | (fcntl.LOCK_NB if pause.seconds <= max(PAUSE_SECONDS) else 0))
            os.kill(pid, signal.SIGSTOP)
        except (BlockingIOError, ProcessLookupError):
            os.close(lock)
            return
        timer = threading.Timer(pause.seconds, self._end, (pause.role, pid, lock, time.monotonic()))
        timer.start()
        self._timers.append(timer)

    def _end(self, role: str, pid: int, lock: int, since: float) -> None:
        at = time.monotonic()
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
        os.close(lock)
        self._log.write("paused", role=role, pid=pid, since=since, at=at)

    def wait(self) -> None:
        """Wait until the pauses that were begun here have ended."""
        while self._timers:
            self._timers.pop().join()
