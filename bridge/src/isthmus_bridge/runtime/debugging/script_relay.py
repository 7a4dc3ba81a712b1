"""Passes the messages of the debuggers in a driver's processes on to the worker; see `script_debugger`."""

from __future__ import annotations

import _thread
import contextlib
import select
from typing import TYPE_CHECKING

import _isthmus
from isthmus_bridge.runtime import guests
from isthmus_bridge.runtime.debugging import channel, listener, messages, script_debugger

if TYPE_CHECKING:
    import _socket

__all__ = ["start"]


def start() -> None:
    """Call it in the executor, before the driver runs. If the system refuses, its debuggers say so."""
    with contextlib.suppress(OSError, RuntimeError):
        listener.listen(script_debugger.address(), lambda one: _thread.start_new_thread(_relay, (one,)))


def _relay(connection: _socket.socket) -> None:
    # The processes of an actor outlive its calls.
    link = channel.Link(guests.host.attempt or _isthmus.running())
    connection.settimeout(None)
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    kind = messages.CONTINUED
    with contextlib.closing(connection), contextlib.suppress(OSError):
        while True:
            kind, text = script_debugger.receive(connection)
            link.tell(kind, text)
            # A process that is killed at its prompt closes the connection.
            while kind not in (messages.STEPPING, messages.CONTINUED) and not poll.poll(0):
                if (answer := link.answer()) is not None:
                    script_debugger.send(connection, *answer)
                    break
                poll.poll(1_000 * channel.POLL_SECONDS)
    if kind != messages.CONTINUED:
        link.tell(messages.CONTINUED, "")
