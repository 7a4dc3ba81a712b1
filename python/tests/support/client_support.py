"""Helpers for the tests of the client."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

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
