"""Helpers for the tests of the client."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
import time
from pathlib import Path

from kit import ctrl_c
from kit.cluster import eventually

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]


class StandIns:
    """Starts simulated clusters (`stand_in.py`) and stops them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self, *arguments: str) -> str:
        """Start a simulated cluster and return its address."""
        socket = self.folder / f"{len(self.processes)}.ipc"
        address = f"ipc://{socket}"
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(path for path in sys.path if path)}
        command = [sys.executable, str(HERE / "stand_in.py"), address, *arguments]
        self.processes.append(subprocess.Popen(command, env=environment))
        eventually(socket.exists, "the stand-in listens")
        return address

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()


def program(text: str) -> subprocess.Popen[str]:
    """Start a Python program that uses the client."""
    sources = [str(ROOT / "python" / "src"), str(ROOT / "bridge" / "src"), str(HERE)]
    return subprocess.Popen(
        [sys.executable, "-c", textwrap.dedent(text)],
        env=os.environ | {"PYTHONPATH": os.pathsep.join(sources)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def finished(process: subprocess.Popen[str]) -> tuple[str, str]:
    out, err = process.communicate(timeout=60)
    return out, err


def interrupted(text: str, times: int) -> tuple[int, str, str, float]:
    """Send Ctrl-C after each line that the program prints. Returns exit code, output, errors and duration."""
    process = program(ctrl_c.PREAMBLE + text)
    assert process.stdout is not None
    lines = []
    for _ in range(times):
        lines.append(process.stdout.readline())
        process.send_signal(signal.SIGINT)
    started = time.monotonic()
    out, err = finished(process)
    return process.returncode, "".join(lines) + out, err, time.monotonic() - started
