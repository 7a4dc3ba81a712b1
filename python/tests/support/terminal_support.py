"""Runs a program in a pseudo-terminal with job control."""

from __future__ import annotations

import os
import pty
import select
import signal
import sys
import time
from pathlib import Path

from client_support import HERE, ROOT, eventually

DEADLINE_SECONDS = 60.0


class Terminal:
    """A script that runs in its own terminal."""

    def __init__(self, script: Path | None = None, python: str = sys.executable) -> None:
        sources = [str(ROOT / "python" / "src"), str(ROOT / "bridge" / "src"), str(HERE)]
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(sources)}
        self.pid, self.master = pty.fork()
        if self.pid == 0:
            arguments = [python, str(script)] if script is not None else [python, "-q"]
            os.execve(python, arguments, environment)
        self.screen = ""

    def shows(self, text: str) -> None:
        """Wait until the screen contains `text`."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        while text not in self.screen:
            left = deadline - time.monotonic()
            assert left > 0, f"{text!r} is not on the screen:\n{self.screen}"
            if select.select([self.master], [], [], left)[0]:
                try:
                    self.screen += os.read(self.master, 65_536).decode(errors="replace")
                except OSError:  # the last process has left the terminal
                    assert text in self.screen, f"{text!r} is not on the screen:\n{self.screen}"

    def types(self, line: str) -> None:
        """Type a line at the prompt."""
        os.write(self.master, line.encode() + b"\r")

    def press(self, key: bytes) -> None:
        os.write(self.master, key)

    def ended(self) -> int:
        """Wait for the end of the script and return its exit status, which is negative for a signal."""
        status = eventually(lambda: os.waitpid(self.pid, os.WNOHANG)[1:] if self._gone() else None, "the end")
        return os.waitstatus_to_exitcode(status[0])

    def _gone(self) -> bool:
        return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def is_stopped(self) -> bool:
        return Path(f"/proc/{self.pid}/stat").read_text().rpartition(") ")[2][0] == "T"

    def until(self, text: str) -> str:
        """Wait for `text`, and clear the screen up to its end. Returns what stood before it."""
        self.shows(text)
        before, _, self.screen = self.screen.partition(text)
        return before

    def close(self) -> None:
        try:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
        except (ProcessLookupError, ChildProcessError):
            pass
        os.close(self.master)
