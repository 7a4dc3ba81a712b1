"""A process that keeps a driver worker running, and cleans up on the engine after drivers that were stopped.

It has a session of its own, and ends after its standard input. So it also cleans up after a killed cluster.

Special cases:

- The backend gets SIGTERM, or is drained: it keeps its engine until the running drivers have finished, for at
  most its `--drain-timeout`. The others then count as lost with their worker.
- The driver worker does not join within 90 s: the driver is refused, with the cause that the backend
  reported. An engine that answers needs no workers: after 10 s without any, the backend starts the driver
  worker even if no driver waits.
"""

from __future__ import annotations

import contextlib
import math
import os
import select
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Final

from isthmus_bridge.drivers import current, limits, notes
from isthmus_bridge.runtime import finalization

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["Supervisor"]

_CLEAN_UP: Final = (
    "import os, sys; from isthmus_bridge.drivers import current; "
    "current.adapter().clean_up(os.path.basename(sys.argv[1]), open(sys.argv[1]).read().splitlines())"
)


class Supervisor:
    """The handle of such a process, for the one that is connected to the engine."""

    def __init__(self, engine: str, *, owns_engine: bool = False) -> None:
        self._engine, self._owns_engine = engine, owns_engine
        # The pools of one scheduler find each other's folders by this name.
        self._prefix = f"isthmus-drivers-{os.getppid()}-{engine}-"
        self._process: subprocess.Popen[bytes] | None = None
        self._settings: object = None
        self._started_at = -math.inf

    def keep_running(self, worker: Sequence[str], variables: Mapping[str, str | None]) -> None:
        """Start it, unless it runs with this command of `isthmus worker` and these variables."""
        process, settings = self._process, (list(worker), dict(variables))
        if process is not None and process.poll() is None and settings == self._settings:
            return
        if time.monotonic() < self._started_at + limits.RESTART_SECONDS:
            return
        if process is not None and process.stdin is not None:
            process.stdin.close()
        engine, slots = self._engine, os.environ.get(limits.SLOTS_VARIABLE, str(limits.SLOTS))
        options = ["--drives", engine, "--name", f"{engine}-drivers", "--slots", slots]
        merged = {**os.environ, **variables, current.ENGINE: engine}
        self._process = subprocess.Popen(
            [
                sys.executable, "-m", __name__, self._prefix, "own" if self._owns_engine else "shared",
                *worker, *options, "--python", sys.executable, "--embedded",
            ],
            env={name: value for name, value in merged.items() if value is not None},
            stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True,
        )  # fmt: skip
        self._settings, self._started_at = settings, time.monotonic()

    def drain(self) -> bool:
        """Let running drivers finish, and start no others. Returns whether the process still runs."""
        process = self._process
        if process is None or process.stdin is None or process.poll() is not None:
            return False
        # It reads one byte. A second would count as the end of its input.
        if self._settings is not None:
            self._settings = None
            with contextlib.suppress(BrokenPipeError):
                os.write(process.stdin.fileno(), b"!")
        return True

    def stop(self) -> None:
        """Call it before the engine ends, or its drivers would fail instead of starting again."""
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.close()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(limits.STOP_SECONDS if self._owns_engine else 0)

    def has_drivers(self) -> bool:
        """Whether a driver of this engine runs under a supervisor of this process or of a sibling."""
        with contextlib.suppress(FileNotFoundError):
            return any(Path(tempfile.gettempdir()).glob(f"{self._prefix}*/*"))
        return False


def _clean_up(path: Path) -> None:
    try:
        if path.stat().st_size:
            command = [sys.executable, "-c", _CLEAN_UP, str(path)]
            subprocess.run(command, stdin=subprocess.DEVNULL, timeout=limits.CLEAN_UP_SECONDS, check=True)
    except (OSError, subprocess.SubprocessError) as error:
        engine = os.environ[current.ENGINE]
        sys.stderr.write(
            f"isthmus: work of a stopped driver may remain on {engine}: {type(error).__name__}\n"
        )
    finally:
        path.unlink(missing_ok=True)


def _serve(command: list[str], folder: str, cleaners: ThreadPoolExecutor, *, owns_engine: bool) -> None:
    seen: set[Path] = set()

    def sweep() -> None:
        found = set(notes.abandoned(folder))
        for path in found - seen:
            cleaners.submit(_clean_up, path)
        seen.clear()
        seen.update(found)

    worker, started_at = subprocess.Popen(command, stdin=subprocess.PIPE), time.monotonic()
    while not select.select([sys.stdin], [], [], limits.LOOK_SECONDS)[0]:
        if worker.poll() is not None and time.monotonic() >= started_at + limits.RESTART_SECONDS:
            worker.communicate()
            worker, started_at = subprocess.Popen(command, stdin=subprocess.PIPE), time.monotonic()
        sweep()
    if os.read(sys.stdin.fileno(), 1):
        worker.terminate()
        while worker.poll() is None and not select.select([sys.stdin], [], [], limits.LOOK_SECONDS)[0]:
            sweep()
    try:
        worker.communicate(timeout=finalization.timeout() + 2 * limits.STOP_SECONDS)
    except subprocess.TimeoutExpired:
        worker.kill()
    if owns_engine:
        # The engine ends too, so a cleaner would wait for it in vain.
        cleaners.shutdown(wait=False, cancel_futures=True)
        os.killpg(0, signal.SIGTERM)
        return
    # The executors of a killed worker need a moment to notice.
    until = time.monotonic() + limits.STOP_SECONDS
    while os.listdir(folder) and time.monotonic() < until:
        sweep()
        time.sleep(limits.LOOK_SECONDS)


def _main(prefix: str, ownership: str, *worker: str) -> None:
    # systemd signals all processes of a unit at once. This one still has work to do after the others.
    signal.signal(signal.SIGTERM, lambda *_: None)
    with (
        tempfile.TemporaryDirectory(prefix=prefix, ignore_cleanup_errors=True) as folder,
        ThreadPoolExecutor(limits.SLOTS) as cleaners,
    ):
        os.environ[current.FOLDER] = folder
        _serve(list(worker), folder, cleaners, owns_engine=ownership == "own")


if __name__ == "__main__":
    _main(*sys.argv[1:])
