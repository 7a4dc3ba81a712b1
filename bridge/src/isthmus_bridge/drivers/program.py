"""The driver of `isthmus run`: an actor that runs a program, and relays its streams and signals.

A command would not do, because it gets no signal but SIGTERM, and only the end of its output is kept.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import select
import signal
import subprocess
import sys
from typing import IO, TYPE_CHECKING, NamedTuple

from isthmus_bridge.drivers import limits, notes, run_folder, written
from isthmus_bridge.runtime.shipping.sessions import tenants

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

__all__ = ["Exchange", "Program"]


class Exchange(NamedTuple):
    """What has happened since the last call."""

    output: list[tuple[int, bytes]]
    """Pieces with the number of their stream."""
    wants_input: bool
    status: int | None
    """Given once the program has ended and all its output is read. It is negative for a signal."""


class Program:
    """Runs in the copy of `working_dir`. With `is_merged`, both streams of output keep their order."""

    def __init__(self, argv: Sequence[str], is_merged: bool) -> None:
        pipe = subprocess.PIPE
        self._process = process = subprocess.Popen(
            argv, bufsize=0, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT if is_merged else pipe,
            start_new_session=True,
        )  # fmt: skip
        notes.unfinished.add(self)
        atexit.register(self._signal, signal.SIGKILL)
        assert process.stdin is not None
        os.set_blocking(process.stdin.fileno(), False)
        self._stdin: IO[bytes] = process.stdin
        self._streams = {one: number for number, one in ((1, process.stdout), (2, process.stderr)) if one}
        self._input = b""
        self._has_ended = False
        self._batches: Iterator[list[written.Piece]] = written.batches(tenants.folder)
        self._has_left_files = False

    def exchange(self, signals: Sequence[int], given: bytes | None) -> Exchange:
        """Pass on signals and input, and wait a moment for output. Empty input is its end."""
        for number in signals:
            self._signal(number)
        if given == b"":
            self._stdin.close()
        self._input += given or b""
        self._note_end()
        seconds = 0 if self._has_ended else limits.EXCHANGE_SECONDS
        output: list[tuple[int, bytes]] = []
        room, may_take_more = limits.PIECE_BYTES, False
        while room > 0:
            writing = [self._stdin] if self._input else []
            readable, writable, _ = select.select(list(self._streams), writing, [], 0 if given else seconds)
            if not readable and not writable:
                may_take_more = True
                break
            if writable:
                self._write()
            for stream in readable:
                if piece := os.read(stream.fileno(), limits.PIECE_BYTES):
                    output.append((self._streams[stream], piece))
                    room -= len(piece)
                else:
                    del self._streams[stream]
            seconds = 0
        status = self._process.wait() if self._has_ended and may_take_more else None
        # A shell reports a signal as 128 and its number.
        if status is not None and 0 <= status <= 128:
            notes.unfinished.discard(self)
        return Exchange(output, not self._input and not self._stdin.closed, status)

    def changes(self) -> list[written.Piece]:
        """The next changes of the folder; empty after the last."""
        batch = next(self._batches, [])
        self._has_left_files |= any(kind == "other" for kind, *_ in batch)
        return batch

    def give_up_changes(self) -> None:
        """The client has stored them."""
        # Clients of 0.4 say so also if a file could not be read here.
        if not self._has_left_files:
            run_folder.give_up(tenants.folder)

    def _write(self) -> None:
        try:
            self._input = self._input[os.write(self._stdin.fileno(), self._input) :]
        except BrokenPipeError:
            self._input = b""
            self._stdin.close()

    def _note_end(self) -> None:
        if sys.platform != "linux":
            raise OSError("drivers run only on Linux")
        # It is not reaped yet, so that the id of its group cannot be that of another.
        how = os.WEXITED | os.WNOHANG | os.WNOWAIT
        if not self._has_ended and os.waitid(os.P_PID, self._process.pid, how) is not None:
            # As after a command, its children end with it.
            self._signal(signal.SIGKILL)
            self._has_ended = True

    def _signal(self, number: int) -> None:
        if not self._has_ended:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)
