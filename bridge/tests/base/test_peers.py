"""The user `nobody` trusts its own sockets only where no other user can appear under its id."""

from __future__ import annotations

import contextlib
import io
import os
import socket
import struct

import pytest

from isthmus_bridge.base import peers


@pytest.mark.parametrize(("ranges", "is_own"), [(b"  0  0 4294967295\n", True), (b"65534 1000 1\n", False)])
def test_a_socket_of_nobody(monkeypatch, ranges, is_own):
    monkeypatch.setattr(os, "geteuid", lambda: 65534)
    monkeypatch.setattr(socket.socket, "getsockopt", lambda *_: struct.pack("iII", 1, 65534, 65534))
    monkeypatch.setattr(peers, "open", lambda *_: io.BytesIO(ranges), raising=False)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("")
        listener.listen()
        with (
            contextlib.nullcontext() if is_own else pytest.raises(PermissionError),
            peers.connect_to_own(listener.getsockname(), socket.SOCK_STREAM) as made,
        ):
            assert made.getpeername() == listener.getsockname()
