"""Runs the commands of a part in processes of their own, and collects their rows."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from ..rows import COLLECTED, Row

#: After SIGINT, a program has so long to stop its clusters.
CLEANUP_SECONDS = 15


def run(commands: list[str], seconds: float, root: Path) -> tuple[list[Row], list[str]]:
    """The rows and the failures of the commands, which have so many seconds together."""
    deadline, failures = time.monotonic() + seconds, []
    with tempfile.NamedTemporaryFile("r", encoding="utf-8", prefix="isthmus-rows-") as file:
        for command in commands:
            before = os.path.getsize(file.name)
            try:
                code = _run_one(command, deadline, root, file.name)
            except subprocess.TimeoutExpired:
                failures.append(f"{command} was stopped, because the part took more than {seconds:g} s")
                break
            if code:
                failures.append(f"{command} ended with {code}")
            elif os.path.getsize(file.name) == before:
                failures.append(f"{command} reported no row")
        reported = [json.loads(line) for line in file]
    rows = [Row(**one) for one in reported if isinstance(one, dict)]
    return rows, [one for one in reported if isinstance(one, str)] + failures


def _run_one(command: str, deadline: float, root: Path, collected: str) -> int:
    arguments = [sys.executable, "-m", *shlex.split(command)]
    environment = os.environ | {COLLECTED: collected}
    process = subprocess.Popen(
        arguments, cwd=root, env=environment, stdin=subprocess.DEVNULL, start_new_session=True
    )
    try:
        return process.wait(deadline - time.monotonic())
    finally:
        # Whatever it leaves running would slow down the parts after it.
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, signal.SIGINT)
            process.wait(CLEANUP_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
