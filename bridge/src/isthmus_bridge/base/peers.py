"""Connects to abstract Unix sockets. Any process can take such a name, and what it sends may be pickles."""

from __future__ import annotations

import os
import socket
import struct
from typing import Final

__all__ = ["connect_to_own", "is_own"]

_CREDENTIALS: Final = struct.Struct("iII")
#: All users that a user namespace does not map appear under this id.
_UNMAPPED_USER: Final = 65534
#: Only Linux has it.
_PEER_CREDENTIALS: Final[int] = getattr(socket, "SO_PEERCRED", 0)


def _sees_all_users() -> bool:
    """Whether this user namespace maps every id, so that no other user can appear as `nobody`."""
    with open("/proc/self/uid_map", "rb") as ranges:
        return ranges.read().split() == [b"0", b"0", b"4294967295"]


def is_own(connection: socket.socket) -> bool:
    """Whether a process of this user is at the other end."""
    credentials = connection.getsockopt(socket.SOL_SOCKET, _PEER_CREDENTIALS, _CREDENTIALS.size)
    user: int = _CREDENTIALS.unpack(credentials)[1]
    return user == os.geteuid() and (user != _UNMAPPED_USER or _sees_all_users())


def connect_to_own(address: str | bytes, kind: int) -> socket.socket:
    """A socket that does not block. Raises `OSError` unless a process of this user listens there."""
    if not _PEER_CREDENTIALS:
        raise OSError("workers run only on Linux")
    made = socket.socket(socket.AF_UNIX, kind)
    try:
        made.setblocking(False)
        made.connect(address)
        if not is_own(made):
            raise PermissionError("the node belongs to another user")
    except BaseException:
        made.close()
        raise
    return made
