"""A small process beside each executor, which enforces time limits and `revoke(terminate=True)`.

A thread could not do that while a task holds the GIL. The executor notes its task in a file in memory, at
which the guard looks from time to time, so a short task wakes nobody. The guard holds the file's lock while
it sends a signal, which therefore never hits the next task. It also answers `celery inspect` from the file.
"""

from __future__ import annotations

import contextlib
import fcntl
import marshal
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from .. import Client, ClusterError
from . import _limits as limits
from . import _marks


class Watched(NamedTuple):
    """A running task."""

    id: str
    start: float
    soft: float | None
    hard: float | None
    marks: list[str]
    #: JSON for `inspect active`.
    about: str


def questions_topic(app: str, host: str) -> str:
    """Where the guards of an app on one machine listen."""
    return f"celery/questions/{app}/{host}"


def answers_topic(question: str) -> str:
    """Where they answer the question with this id."""
    return f"celery/answers/{question}"


class Guard:
    """The executor's side."""

    def __init__(self, address: str, keys: str | None, app: str, registered: list[str]) -> None:
        with tempfile.TemporaryFile() as file:
            self._file = os.dup(file.fileno())
        self._arguments = [str(self._file), str(os.getpid()), address, keys or ""]
        self._facts = {
            "app": app,
            "registered": registered,
            "worker": os.getppid(),
            "start": time.monotonic(),
        }
        self._process: subprocess.Popen[bytes] | None = None
        self.watch(None, {})

    def watch(self, task: Watched | None, total: dict[str, int]) -> None:
        """Say which task runs now, and how many of each name have begun."""
        fcntl.lockf(self._file, fcntl.LOCK_EX)
        try:
            os.pwrite(self._file, marshal.dumps((task and tuple(task), total)), 0)
        finally:
            fcntl.lockf(self._file, fcntl.LOCK_UN)

    def start(self) -> None:
        """Unless it runs. This waits until it listens, or `inspect active` would miss the next task."""
        if self._process is not None and self._process.poll() is None:
            return
        program = f"import sys; sys.path[:] = {_PATH!r}; import {__name__} as guard; guard.main()"
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                command = [sys.executable, "-c", program, *self._arguments]
                self._process = subprocess.Popen(command, stdin=theirs.fileno(), pass_fds=[self._file])
            ours.settimeout(limits.CELERY_NOTE_SECONDS)
            # The task matters more than its listing.
            with contextlib.suppress(OSError):
                ours.sendall(marshal.dumps(self._facts))
                ours.recv(1)


#: Before an app has added its folders.
_PATH = [str(entry) for entry in sys.path]


class _Watcher:
    """The guard's side. Time limits have their own thread, and hold while the scheduler is away."""

    def __init__(self, file: str, executor: str, address: str, keys: str) -> None:
        self._file, self._executor = int(file), int(executor)
        self._address, self._keys = address, keys or None
        self._client: Client | None = None
        self._total: dict[str, int] = {}
        self._reading, self._connecting = threading.Lock(), threading.Lock()

    @contextlib.contextmanager
    def _running(self) -> Iterator[Watched | None]:
        with self._reading:
            fcntl.lockf(self._file, fcntl.LOCK_EX)
            try:
                if os.getppid() != self._executor:
                    os._exit(0)
                fields, self._total = marshal.loads(os.pread(self._file, os.fstat(self._file).st_size, 0))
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

    def answer(self) -> None:
        facts, is_first = marshal.load(sys.stdin.buffer), True
        topic = questions_topic(facts["app"], socket.gethostname())
        while True:
            with contextlib.suppress(ClusterError):
                client = self._connected()
                with client.topic(topic).subscribe("drop") as questions:
                    if is_first:
                        is_first = False
                        with contextlib.suppress(OSError):
                            os.write(sys.stdin.fileno(), b"!")
                    for question in questions:
                        # Anybody may publish here, and a malformed question must not end the answers.
                        with contextlib.suppress(LookupError, TypeError, ValueError):
                            report = self._report(facts, question["command"])
                            client.topic(answers_topic(question["id"])).publish(report)
            time.sleep(limits.CELERY_ANSWER_SECONDS)

    def _report(self, facts: dict[str, Any], command: str) -> dict[str, Any]:
        with self._running() as task:
            return {
                "host": socket.gethostname(),
                "pid": self._executor,
                "worker": facts["worker"],
                "uptime": round(time.monotonic() - facts["start"]),
                "loadavg": [round(one, 2) for one in os.getloadavg()],
                "active": task and task.about,
                "marks": task.marks if task else [],
                "total": self._total,
                "registered": facts["registered"] if command == "registered" else [],
            }


def main() -> None:
    """Run until the executor has ended."""
    watcher = _Watcher(*sys.argv[1:])
    threading.Thread(target=watcher.terminate_revoked, daemon=True).start()
    threading.Thread(target=watcher.answer, daemon=True).start()
    watcher.enforce_limits()
