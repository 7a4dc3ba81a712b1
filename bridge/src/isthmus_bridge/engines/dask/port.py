"""Finds out what listens at the address of a scheduler. Dask's client would wait for a greeting for ever."""

from __future__ import annotations

import contextlib
import socket

from distributed.comm.addressing import get_address_host_port

__all__ = ["first_words", "stranger"]

GREETING_SECONDS = 0.5
"""A scheduler without TLS greets first. A server that is silent for so long is asked."""
_QUESTION = b"?\r\n\r\n"
"""Servers of HTTP and Redis answer this with an error. It is too short for a busy Dask to read it."""
_TLS_ALERT = b"\x15\x03"


def first_words(address: str, seconds: float) -> bytes | None:
    """What the server says in plain text, maybe nothing. None if it is not reached, or the address is TLS."""
    if not address.startswith("tcp://"):
        return None
    try:
        connection = socket.create_connection(get_address_host_port(address), seconds)
    except (OSError, ValueError):
        return None
    words = b""
    with connection, contextlib.suppress(OSError):
        try:
            connection.settimeout(GREETING_SECONDS)
            words = connection.recv(40)
        except TimeoutError:
            connection.settimeout(seconds)
            connection.sendall(_QUESTION)
            words = connection.recv(40)
    return b"" if words.startswith(_TLS_ALERT) else words


def stranger(words: bytes | None) -> str:
    """Describes a server with these `first_words` if it is certainly not Dask; otherwise empty."""
    # Dask begins with the length of a short greeting, in eight bytes.
    if not words or not any(words[2:8]):
        return ""
    return (
        f"what listens there is not a scheduler of Dask (it answers {words.splitlines()[0]!r}): use the port "
        "of the scheduler, usually 8786"
    )
