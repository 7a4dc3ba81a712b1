"""Manages the authentication key of `multiprocessing`, which a client can set for its tasks.

A proxy of a `multiprocessing.Manager` connects to the manager's process, which requires the key of the
process that created it. If the arguments of a call contain such a proxy, the client first sends its key as an
initializer of the session. The key never leaves the machine and never appears in a log or a command line.
"""

from __future__ import annotations

import importlib
import sys

__all__ = ["current", "put", "use"]

_current: bytes | None = None
_own: bytes | None = None


def use(key: bytes) -> None:
    """Use this key for the tasks of this session. Called as an initializer by the client."""
    importlib.import_module("multiprocessing.process")
    put(key)


def current() -> bytes | None:
    """The key set by a session; None if the process uses its own."""
    return _current


def put(key: bytes | None) -> None:
    """Switch to the key of a session, or to the process's own key."""
    global _current, _own  # noqa: PLW0603 - one key per process is how multiprocessing has it
    if key == _current:
        return
    process = sys.modules["multiprocessing.process"].current_process()
    if _current is None:
        _own = bytes(process.authkey)
    process.authkey = _own if key is None else key
    _current = key
