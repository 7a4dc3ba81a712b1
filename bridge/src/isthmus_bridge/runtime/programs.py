"""Ends the programs of a stopped task that shares its process with other tasks.

A task that is alone owns all that was started in its time, and Swift ends that (`StartedPrograms.swift`).
Here each program is noted when `subprocess` starts it, which asyncio uses too. It also gets a variable that
its descendants inherit, since `subprocess.run` kills a shell and leaves its children to the worker.
"""

from __future__ import annotations

import contextlib
import functools
import os
import signal
from typing import TYPE_CHECKING, Any

from isthmus_bridge import cancellation
from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    import subprocess

__all__ = ["end", "watch"]

_VARIABLE = "ISTHMUS_STARTED_BY"
_ENV_POSITION = 10
"""Of the argument `env` of `Popen`."""
_ROUNDS_MAX = 16
"""A program may start another one before it is killed."""

_started: dict[guests.Attempt, list[subprocess.Popen[Any]]] = {}


@functools.cache
def watch() -> None:
    """From now on, note which guest or inner task starts a program."""
    import subprocess

    plain = subprocess.Popen.__init__

    @functools.wraps(plain)
    def start(self: subprocess.Popen[Any], *args: Any, **kwargs: Any) -> None:
        guest, inner = guests.running(), cancellation.inner[-1:]
        attempt = guest.attempt if guest is not None else inner[0] if inner else None
        if attempt is None:
            plain(self, *args, **kwargs)
            return
        if len(args) <= _ENV_POSITION:
            given = kwargs.get("env")
            kwargs["env"] = {**(os.environ if given is None else given), _VARIABLE: _mark(attempt)}
        own = _started.setdefault(attempt, [])
        plain(self, *args, **kwargs)
        own[:] = [*(one for one in own if one.returncode is None), self]

    subprocess.Popen.__init__ = start  # type: ignore[method-assign]


def end(attempt: guests.Attempt, *, was_stopped: bool) -> None:
    """An attempt has ended. If it was stopped, so are its programs."""
    own = _started.pop(attempt, None)
    if own is None or not was_stopped:
        return
    for program in own:
        with contextlib.suppress(OSError):
            program.kill()
    entry, killed = f"{_VARIABLE}={_mark(attempt)}\0".encode(), set[str]()
    for _ in range(_ROUNDS_MAX):
        found = {name for name in os.listdir("/proc") if name.isdigit() and _has(name, entry)} - killed
        if not found:
            return
        for name in found:
            with contextlib.suppress(OSError):
                os.kill(int(name), signal.SIGKILL)
        killed |= found


def _mark(attempt: guests.Attempt) -> str:
    return "{:016x}-{}.{}".format(*attempt)


def _has(process: str, entry: bytes) -> bool:
    try:
        with open(f"/proc/{process}/environ", "rb") as file:
            return entry in file.read()
    except OSError:
        return False
