"""CPU time and memory of all processes of an engine, including daemons.

All processes that an engine starts inherit an environment variable. This identifies daemons that have left
the process tree.
"""

from __future__ import annotations

import os
import subprocess
import time
import uuid
from collections.abc import Iterable, Iterator
from pathlib import Path

MARK = "ISTHMUS_BENCHMARK_RUN"
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
LOOK_SECONDS = 0.05


def marked_processes(run: str = "") -> Iterator[Path]:
    """The `/proc` folders of all processes of a run, which is the current one by default."""
    mark = f"{MARK}={run or os.environ[MARK]}".encode()
    for process in Path("/proc").iterdir():
        if process.name.isdigit():
            try:
                if mark in (process / "environ").read_bytes().split(b"\0"):
                    yield process
            except OSError:
                continue


def cpu_seconds() -> float:
    """User and system time of all running processes, and of children that they have waited for."""
    ticks = 0
    for process in marked_processes():
        try:
            fields = (process / "stat").read_text().rpartition(") ")[2].split()
        except OSError:
            continue
        ticks += sum(int(field) for field in fields[11:15])
    return ticks / TICKS_PER_SECOND


def proportional_bytes(leave_out: int) -> int:
    """Memory of all processes except one. Shared pages are divided among the processes that use them."""
    return memory(process for process in marked_processes() if process.name != str(leave_out))


def memory(processes: Iterable[Path]) -> int:
    """Their memory in bytes. A segment of Isthmus counts in full, also if no process has touched it."""
    total, segments = 0, {}
    for process in processes:
        try:
            rollup, maps = (process / "smaps_rollup").read_text(), (process / "maps").read_text()
        except OSError:
            continue
        sizes = {line.split()[0]: int(line.split()[1]) << 10 for line in rollup.splitlines()[1:]}
        mapped = [line.split() for line in maps.splitlines() if "isthmus-value" in line]
        total += sizes.get("Pss:", 0) - (sizes.get("Pss_Shmem:", 0) if mapped else 0)
        for addresses, _, _, _, inode, *_ in mapped:
            start, end = addresses.split("-")
            segments[inode] = int(end, 16) - int(start, 16)
    return total + sum(segments.values())


def watched(command: list[str], timeout: float) -> tuple[str, int]:
    """Run a command, and return its output and the peak memory of all its processes together.

    Raises `CalledProcessError` if the command fails. The memory is sampled twenty times a second.
    """
    run = uuid.uuid4().hex
    deadline = time.monotonic() + timeout
    most = 0
    with subprocess.Popen(
        command, env=os.environ | {MARK: run}, stdout=subprocess.PIPE, text=True
    ) as process:
        while process.poll() is None:
            most = max(most, memory(marked_processes(run)))
            if time.monotonic() > deadline:
                process.kill()
            time.sleep(LOOK_SECONDS)
        output = process.stdout.read() if process.stdout else ""
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    return output, most
