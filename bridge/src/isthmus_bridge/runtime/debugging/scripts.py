"""Gets the stacks of a driver's command from the Python processes in it; see `listener`."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import sys
import time
from pathlib import Path
from typing import Final

from isthmus_bridge.runtime.debugging import listener

__all__ = ["describe"]

#: The wait for the listeners, and then for a signalled thread. The worker waits 0.35 s for both together.
_ANSWER_SECONDS, _DUMP_SECONDS = 0.2, 0.05
#: A reader wants the script, and a sample of its pool.
_PROCESSES_MAX: Final = 8
_DUMP_BIT: Final = 1 << (listener.DUMP_SIGNAL - 1)
#: How `faulthandler` writes a character that is not ASCII.
_ESCAPE: Final = re.compile(r"\\(x[0-9a-f]{2}|u[0-9a-f]{4}|U[0-9a-f]{8})")


def describe() -> str:
    """The stacks of the processes below this one; empty if there is no such process."""
    processes, asked = _descendants(), dict[int, socket.socket]()
    with contextlib.ExitStack() as connections:
        for process in processes:
            if len(asked) < _PROCESSES_MAX and (connection := _connect(process)):
                asked[process] = connections.enter_context(connection)
        until = time.monotonic() + _ANSWER_SECONDS
        answers = {process: _read(connection, until) for process, connection in asked.items()}
    until = time.monotonic() + _DUMP_SECONDS
    texts = [
        (f"In process {process}:\n" if len(processes) > 1 else "") + (answer or _without_gil(process, until))
        for process, answer in answers.items()
    ]
    if processes and not texts:
        return "Only Python code has a stack, and no process of this driver tells one."
    return "\n".join(texts)


def _descendants() -> list[int]:
    """Parents come before their children."""
    found = [os.getpid()]
    for process in found:
        found += children(process)
    return found[1:]


def children(process: int) -> list[int]:
    """The processes that any thread of this one has started; none if it has ended."""
    found: list[int] = []
    for thread in _threads(process):
        with contextlib.suppress(OSError):
            found += map(int, (thread / "children").read_bytes().split())
    return found


def _threads(process: int) -> list[Path]:
    try:
        return list(Path(f"/proc/{process}/task").iterdir())
    except OSError:
        return []


def _connect(process: int) -> socket.socket | None:
    connection = socket.socket(socket.AF_UNIX)
    connection.setblocking(False)
    # The questions to a process that does not answer may have filled its backlog.
    with contextlib.suppress(OSError):
        try:
            connection.connect(listener.address(process))
        except BlockingIOError:
            return connection
        if listener.peer(connection)[0] == process:
            return connection
    connection.close()
    return None


def _read(connection: socket.socket, until: float) -> str:
    data = b""
    with contextlib.suppress(OSError):
        while True:
            connection.settimeout(max(0.0, until - time.monotonic()))
            if not (piece := connection.recv(1 << 16)):
                return data.decode(errors="replace")
            data += piece
    return ""


def _without_gil(process: int, until: float) -> str:
    lines = ["Python does not answer, probably because compiled code holds the GIL."]
    with contextlib.suppress(OSError):
        for dump in _dump(process, until).split("Stack (most recent call first):\n")[1:]:
            lines.append("Stack (most recent call last):")
            lines += [re.sub(r'(", line \S+) in ', r"\1, in ", one) for one in reversed(dump.splitlines())]
    return _ESCAPE.sub(_unescaped, "\n".join(lines))


def _unescaped(escape: re.Match[str]) -> str:
    """As in `StackText.swift`, control characters and undecodable bytes keep their escapes."""
    number = int(escape[1][1:], 16)
    return chr(number) if 0xA0 <= number < 0xD800 or 0xDFFF < number <= sys.maxunicode else escape[0]


def _dump(process: int, until: float) -> str:
    """Signal a thread that computes. It is in no system call, and only reads its own frames."""
    for path in Path(f"/proc/{process}/fd").iterdir():
        if os.readlink(path) == f"/memfd:{listener.DUMP_FILE} (deleted)":
            with path.open("rb") as file:
                file.seek(0, os.SEEK_END)
                for thread in filter(_takes_dump_signal, _threads(process)):
                    if time.monotonic() > until:
                        break
                    # Given the id of a thread, Linux delivers the signal to that thread.
                    os.kill(int(thread.name), listener.DUMP_SIGNAL)
                    time.sleep(_DUMP_SECONDS)
                    if dump := file.read():
                        return dump.decode(errors="replace")
    return ""


def _takes_dump_signal(thread: Path) -> bool:
    if sys.platform != "linux":
        return False
    status = dict(re.findall(r"(\w+):\s+(\S+)", (thread / "status").read_text(errors="replace")))
    # A program that handles another real-time signal has probably replaced the handlers of all.
    is_ours = int(status["SigCgt"], 16) & -(1 << (signal.SIGRTMIN - 1)) == _DUMP_BIT
    return is_ours and status["State"] == "R" and not int(status["SigBlk"], 16) & _DUMP_BIT
