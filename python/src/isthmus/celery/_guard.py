"""A small process beside each executor, which enforces time limits and `revoke(terminate=True)`.

A thread could not do that while a task holds the GIL. The executor notes its task in a file in memory, at
which the guard looks from time to time, so a short task wakes nobody. The guard holds the file's lock while
it sends a signal, which therefore never hits the next task.
"""

from __future__ import annotations

import contextlib
import fcntl
import marshal
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from .. import Client, ClusterError
from .._base import limits
from . import _marks


class Watched(NamedTuple):
    """A running task."""

    id: str
    start: float
    soft: float | None
    hard: float | None
    marks: list[str]


class Guard:
    """The executor's side."""

    def __init__(self, address: str, keys: str | None) -> None:
        with tempfile.TemporaryFile() as file:
            self._file = os.dup(file.fileno())
        self._arguments = [str(self._file), str(os.getpid()), address, keys or ""]
        self._process: subprocess.Popen[bytes] | None = None

    def watch(self, task: Watched | None) -> None:
        """Say which task runs now."""
        fcntl.lockf(self._file, fcntl.LOCK_EX)
        try:
            os.pwrite(self._file, marshal.dumps(task and tuple(task)), 0)
        finally:
            fcntl.lockf(self._file, fcntl.LOCK_UN)
        if task and (self._process is None or self._process.poll() is not None):
            program = f"import sys; sys.path[:] = {_PATH!r}; import {__name__} as guard; guard.main()"
            self._process = subprocess.Popen(
                [sys.executable, "-c", program, *self._arguments],
                stdin=subprocess.DEVNULL,
                pass_fds=[self._file],
            )


#: Before an app has added its folders.
_PATH = [str(entry) for entry in sys.path]


class _Watcher:
    """The guard's side. Time limits have their own thread, and hold while the scheduler is away."""

    def __init__(self, file: str, executor: str, address: str, keys: str) -> None:
        self._file, self._executor = int(file), int(executor)
        self._address, self._keys = address, keys or None
        self._client: Client | None = None
        self._reading, self._connecting = threading.Lock(), threading.Lock()

    @contextlib.contextmanager
    def _running(self) -> Iterator[Watched | None]:
        with self._reading:
            fcntl.lockf(self._file, fcntl.LOCK_EX)
            try:
                if os.getppid() != self._executor:
                    os._exit(0)
                fields = marshal.loads(os.pread(self._file, os.fstat(self._file).st_size, 0))
                yield fields and Watched(*fields)
            finally:
                fcntl.lockf(self._file, fcntl.LOCK_UN)

    def _connected(self) -> Client:
        with self._connecting:
            if self._client is None or not self._client.is_open:
                self._client = Client(self._address, keys=self._keys)
            return self._client

    def enforce_limits(self) -> None:
        warned = None
        while True:
            with self._running() as task:
                age = time.monotonic() - task.start if task else 0
                if task and task.soft and age >= task.soft and task != warned:
                    warned = task
                    os.kill(self._executor, signal.SIGUSR1)
                elif task and task.hard and age >= task.hard:
                    noting = threading.Thread(target=self._note_overdue, args=(task,))
                    noting.start()
                    noting.join(limits.CELERY_NOTE_SECONDS)
                    os.kill(self._executor, signal.SIGKILL)
                    os._exit(0)
            time.sleep(limits.CELERY_LIMIT_POLL_SECONDS)

    def _note_overdue(self, task: Watched) -> None:
        self._connected().counter(_marks.of_time_limit(task.id)).set(1)

    def terminate_revoked(self) -> None:
        revocations, before, sent = _marks.Revocations(), None, None
        while True:
            time.sleep(limits.CELERY_REVOKE_POLL_SECONDS)
            with self._running() as task:
                is_long, before = task == before, task
            if not task or not is_long:
                continue
            with contextlib.suppress(ClusterError):
                number = revocations.signal(self._connected(), task.marks)
                with self._running() as still:
                    if number and still == task and sent != (task, number):
                        sent = task, number
                        os.kill(self._executor, number)


def main() -> None:
    """Run until the executor has ended."""
    watcher = _Watcher(*sys.argv[1:])
    threading.Thread(target=watcher.terminate_revoked, daemon=True).start()
    watcher.enforce_limits()
