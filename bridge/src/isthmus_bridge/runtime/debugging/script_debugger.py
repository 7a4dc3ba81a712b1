"""Connects the debuggers in the Python processes of a driver with the executor above; see `script_relay`.

Like `listener`, this is imported at the start of every such process, which may be Python 3.8.
"""

from __future__ import annotations

import _socket
import _thread
import os
from typing import Final

from isthmus_bridge.base.after_import import after_import
from isthmus_bridge.runtime.debugging import debugger, listener, messages

__all__ = ["address", "install", "receive", "send"]

_LENGTH_BYTES: Final = 4
_sessions: Final[dict[tuple[int, int], debugger.Session]] = {}
"""By process and thread."""


def address() -> bytes:
    """Where the executor of this driver listens."""
    return listener.address(0)


def send(connection: _socket.socket, kind: int, text: str) -> None:
    """Send a message. The executor adds the attempt and the number."""
    data = messages.encode(kind, (0, 0, 0), 0, text)
    connection.sendall(len(data).to_bytes(_LENGTH_BYTES, "little") + data, _socket.MSG_NOSIGNAL)


def receive(connection: _socket.socket) -> tuple[int, str]:
    """The kind and the text of the next message. Raises `OSError` at the end of the connection."""
    length = int.from_bytes(_exactly(connection, _LENGTH_BYTES), "little")
    kind, _, _, text = messages.decode(_exactly(connection, length))
    return kind, text


def _exactly(connection: _socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (piece := connection.recv(count - len(data))):
            raise ConnectionResetError("the connection has ended")
        data += piece
    return data


def install() -> None:
    """Adapt `pdb` when the program imports it."""
    # The program may change its environment.
    name = address()

    class ScriptDebugger(debugger.Debugger):
        def _isthmus_find_session(self) -> debugger.Session:
            key = os.getpid(), _thread.get_ident()
            if key not in _sessions:
                _sessions[key] = debugger.Session(_Link(name))
            return _sessions[key]

    after_import("pdb", lambda pdb: debugger.install(pdb, ScriptDebugger))


class _Link:
    """It is connected from a pause until the debugger gives up its turn."""

    def __init__(self, name: bytes) -> None:
        self._name = name
        self._connection: _socket.socket | None = None
        self._place = ""

    def tell(self, kind: int, text: str) -> None:
        try:
            if self._connection is not None:
                send(self._connection, kind, text)
        except OSError:
            # The next question finds out whether the driver is still there.
            self._close()
        if kind == messages.CONTINUED:
            self._close()

    def ask(self, kind: int, text: str) -> tuple[int, str]:
        if kind == messages.PAUSED:
            self._place = text
        elif (
            self._connection is None
            and (answer := self.ask(messages.PAUSED, self._place))[0] != messages.ANSWER
        ):
            return answer
        try:
            connection = self._connection or self._connect()
            send(connection, kind, text)
            return receive(connection)
        except BaseException as error:
            # After SIGINT, pdb asks again, and must not get the answer to this question.
            self._close()
            if not isinstance(error, OSError):
                raise
            return messages.REFUSED, f"its driver cannot be reached ({error})"

    def _connect(self) -> _socket.socket:
        connection = self._connection = _socket.socket(_socket.AF_UNIX)
        # The program may have set a default.
        connection.settimeout(None)
        connection.connect(self._name)
        # Any user could take the name after the executor's end, and commands are code.
        if listener.peer(connection)[1] != os.geteuid():
            raise PermissionError("it belongs to another user")
        return connection

    def _close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None
