"""Brings a client to the point where its next call of an actor is direct. Executors import this too."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

WAIT = 60.0


class Log:
    """All goes through one method, because an offer holds for one."""

    def __init__(self) -> None:
        self.notes: list[Any] = []

    def do(self, verb: Any = "size", *args: Any) -> Any:
        if verb == "add":
            self.notes.append(args[0])
        if verb in ("add", "size"):
            return len(self.notes)
        return self.notes if verb == "all" else verb(*args)

    def items(self, note: Any) -> Iterator[int]:
        yield Log.do(self, "add", note)


class AsyncLog(Log):
    async def do(self, verb: Any = "size", *args: Any) -> Any:
        if verb is hold:
            args[0].touch()
            await asyncio.Event().wait()
        return super().do(verb, *args)


class SavedLog(Log):
    checkpoint_seconds = 0.0

    def __checkpoint__(self) -> list[Any]:
        return self.notes

    def __restore__(self, state: list[Any]) -> None:
        self.notes = state


class MovedLog(SavedLog):
    checkpoint_seconds = float("inf")


def hold(started: Path) -> None:
    started.touch()
    while started.exists():
        time.sleep(0.002)


def book(runs: Path, size: int) -> bytes:
    """Adds a byte to the file for each run."""
    with runs.open("ab") as file:
        file.write(b".")
    return bytes(size)


def is_direct(future: Any) -> bool:
    """Whether the latest call of a client was sent to its executor."""
    return bool(future._owner.ledger.direct.last_call == future.sequence)


def warm(method: Callable[..., Any], *args: Any) -> Any:
    """Returns the line, once the executor has answered with a value. On a busy machine, calls may be slow."""
    end = time.monotonic() + WAIT
    while time.monotonic() < end:
        future = method(*args)
        future.result(WAIT)
        with future._owner.outbox.lock:
            for callee in future._owner.ledger.direct.callees.values():
                if callee.started == future.sequence:
                    return callee.line
    raise AssertionError("no call was direct")


def direct(method: Callable[..., Any], *args: Any) -> Any:
    """Make a direct call."""
    warm(method)
    future = method(*args)
    assert is_direct(future)
    return future


@contextlib.contextmanager
def stopped(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                while (thread / "stat").read_text().rpartition(") ")[2][0] != "T":
                    os.sched_yield()
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


class Tracer:
    seen = ""

    def inject(self, headers: dict[str, str]) -> None:
        headers["trace"] = Tracer.seen

    @contextlib.contextmanager
    def around(self, arrival: Any) -> Iterator[None]:
        Tracer.seen = f"{arrival.headers['trace']} {arrival.task}"
        yield
