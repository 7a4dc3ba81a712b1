"""Connects the streams and signals of this process to a `Program` on a driver worker."""

from __future__ import annotations

import contextlib
import os
import select
import signal
from collections.abc import Iterator
from typing import Any, Final

from isthmus_bridge.drivers.limits import PIECE_BYTES
from isthmus_bridge.drivers.program import Exchange

from ..._client import debug_console

_PASSED_ON: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
#: A program may ignore Ctrl-C. It is killed when the user has pressed it so often.
_INTERRUPTS_MAX: Final = 3


def has_one_output() -> bool:
    """Whether standard output and standard error lead to the same terminal, pipe or file."""
    try:
        return os.path.sameopenfile(1, 2)
    except OSError:
        return False


def write(descriptor: int, data: bytes) -> None:
    """Write all of it, also if another process has made the descriptor non-blocking."""
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:
            select.select([], [descriptor], [])


def relay(program: Any, first: Exchange) -> int:
    """Wait for the end of the program, and return its status, which is negative for a signal."""
    told = first
    signals: list[int] = []
    with _collected(signals):
        while True:
            for descriptor, data in told.output:
                try:
                    write(descriptor, data)
                except BrokenPipeError:
                    # The reader has read enough, as in `| head`. Python programs ignore SIGPIPE.
                    signals.append(signal.SIGTERM)
                    os.dup2(os.open(os.devnull, os.O_WRONLY), descriptor)
            if told.status is not None:
                return told.status
            passed = [signals.pop(0) for _ in range(len(signals))]
            told = program.exchange(passed, _input() if told.wants_input else None).result()


@contextlib.contextmanager
def _collected(signals: list[int]) -> Iterator[None]:
    interrupts = 0

    def collect(number: int, _frame: object) -> None:
        nonlocal interrupts
        interrupts += number == signal.SIGINT
        if interrupts > _INTERRUPTS_MAX:
            # The cluster does not answer.
            raise KeyboardInterrupt
        signals.append(int(signal.SIGKILL) if interrupts == _INTERRUPTS_MAX else number)

    # A signal that is ignored, as under `nohup`, stays so.
    usual = {
        one: signal.signal(one, collect) for one in _PASSED_ON if signal.getsignal(one) != signal.SIG_IGN
    }
    try:
        yield
    finally:
        for number, handler in usual.items():
            signal.signal(number, handler)


def _input() -> bytes | None:
    """What standard input has now. It is empty at its end."""
    # A process of the program that lacks its input, such as one of a pool, has stopped in a debugger.
    if debug_console.has_terminal():
        return None
    # Reading its terminal would stop a process in the background.
    with contextlib.suppress(OSError):
        if os.isatty(0) and os.tcgetpgrp(0) != os.getpgrp():
            return None
    try:
        return os.read(0, PIECE_BYTES) if select.select([0], [], [], 0)[0] else None
    except BlockingIOError:
        return None
    except OSError:
        # It is closed, or only open for writing, as under `nohup`.
        return b""
