"""Private folders for the Unix sockets of an engine that a backend starts."""

from __future__ import annotations

import os
import subprocess
import tempfile

from isthmus_bridge.backends.base import BackendError

__all__ = ["for_sockets", "sweeper"]

PATH_BYTES_MAX = 107
"""The longest path of a Unix socket on Linux."""
_NAME = "/is12345678"
"""As long as the name that `tempfile` chooses."""


def for_sockets(bytes_inside: int) -> tempfile.TemporaryDirectory[str]:
    """A folder that only this user can enter, in which a socket's relative path may have this length."""
    places = (tempfile.gettempdir(), "/tmp", "/var/tmp")
    for place in places:
        fits = len(os.fsencode(place)) + len(_NAME) + 1 + bytes_inside <= PATH_BYTES_MAX
        if fits and os.access(place, os.W_OK | os.X_OK):
            return tempfile.TemporaryDirectory(prefix="is", dir=place, ignore_cleanup_errors=True)
    raise BackendError(f"{places[0]} is too long for the paths of sockets: set TMPDIR to a shorter folder")


def sweeper(folder: str) -> subprocess.Popen[bytes]:
    """A process that removes the folder when its standard input ends, also because this one was killed."""
    return subprocess.Popen(
        ["/bin/sh", "-c", 'read -r _; rm -rf -- "$0"', folder],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
