"""Calls between a worker of Dask and the process that runs a driver's code for it, in both directions.

Each calling thread has a socket of its own, which a thread of the other side serves. So no call waits for
another. New sockets are passed through the first one, which means that neither side listens at an address.
"""

from __future__ import annotations

import contextlib
import os
import pickle
import socket
import struct
import threading
from typing import TYPE_CHECKING, Any, Final

from tblib import pickling_support  # type: ignore[import-untyped]  # Dask needs it; it has no types

from isthmus_bridge.engines.dask.driver.values import Sealed, SealedError, seal

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_CALLERS: Final = ("<dask_", "concurrent/futures/", "concurrent_futures_thread", "task_spec.py")


class EndedError(ConnectionError):
    """The other side has ended."""


class Failure:
    """The exception of a call. It is a value, because a coroutine cannot pass on every exception."""

    def __init__(self, error: BaseException) -> None:
        pickling_support.install(error)
        self.text, self.traceback = repr(error), error.__traceback__
        # Dask drops a long traceback, so it begins with the code of the program.
        while self.traceback and any(one in self.traceback.tb_frame.f_code.co_filename for one in _CALLERS):
            self.traceback = self.traceback.tb_next
        try:
            sealed = seal(error)
            pickle.loads(sealed.frames[0], buffers=sealed.frames[1:])
        except Exception:
            # Dask does the same with an exception that does not survive pickling.
            sealed = seal(Exception(self.text))
        self.error: Any = sealed

    def exception(self) -> BaseException:
        """What to raise on the calling side."""
        error = seal(self.error) if isinstance(self.error, StopIteration) else self.error
        found: BaseException = SealedError(error, self.text) if isinstance(error, Sealed) else error
        return found.with_traceback(self.traceback)


def checked(answer: Any) -> Any:
    """The value of a call. Raises its exception."""
    if isinstance(answer, Failure):
        raise answer.exception()
    return answer


class _Line:
    """A socket that closes with the thread that calls through it."""

    def __init__(self, end: socket.socket) -> None:
        self._end = end

    def __del__(self) -> None:
        self._end.close()

    def send(self, frames: list[Any]) -> None:
        sizes = struct.pack(f"{len(frames) + 1}Q", len(frames), *map(len, frames))
        try:
            for part in (sizes, *frames):
                self._end.sendall(part)
        except OSError as error:
            raise EndedError(error) from None

    def receive(self) -> list[bytearray]:
        (count,) = struct.unpack("Q", self._read(8))
        return [self._read(size) for size in struct.unpack(f"{count}Q", self._read(8 * count))]

    def _read(self, size: int) -> bytearray:
        data = bytearray(size)
        rest = memoryview(data)
        with contextlib.suppress(OSError):
            while rest and (count := self._end.recv_into(rest)):
                rest = rest[count:]
        if rest:
            raise EndedError("the other process has ended")
        return data


class Channel:
    """One side. `handlers` are what the other side can call."""

    def __init__(self, control: socket.socket, handlers: Mapping[str, Callable[..., Any]]) -> None:
        self._control, self._handlers, self._local = control, handlers, threading.local()

    def serve(self) -> None:
        """Answer calls until one side closes."""
        with contextlib.suppress(OSError), self._control:
            while descriptors := socket.recv_fds(self._control, 1, 1)[1]:
                os.set_inheritable(descriptors[0], False)
                line = _Line(socket.socket(fileno=descriptors[0]))
                threading.Thread(target=self._answer, args=(line,), daemon=True).start()

    def close(self) -> None:
        """End `serve` on both sides."""
        with contextlib.suppress(OSError):
            self._control.shutdown(socket.SHUT_RDWR)

    def call(self, name: str, *args: Any) -> Any:
        """The value of a handler of the other side, or its `Failure`."""
        frames = seal((name, args)).frames
        # After an interruption, the line may be in the middle of a message, and is not used again.
        line = vars(self._local).pop("line", None) or self._open()
        line.send(frames)
        frames = line.receive()
        self._local.line = line
        return pickle.loads(frames[0], buffers=frames[1:])

    def _open(self) -> _Line:
        ours, theirs = socket.socketpair()
        line = _Line(ours)
        with theirs:
            try:
                socket.send_fds(self._control, [b"+"], [theirs.fileno()])
            except OSError as error:
                raise EndedError(error) from None
        return line

    def _answer(self, line: _Line) -> None:
        with contextlib.suppress(EndedError):
            while True:
                line.send(self._handle(line.receive()))

    def _handle(self, frames: list[bytearray]) -> list[Any]:
        try:
            name, args = pickle.loads(frames[0], buffers=frames[1:])
            return seal(self._handlers[name](*args)).frames
        except BaseException as error:
            return seal(Failure(error)).frames
