"""The task of a soak. Each execution logs a token that no other one has, and returns or raises it."""

from __future__ import annotations

import functools
import os
import secrets
import time
from pathlib import Path

import isthmus

from .records import Log


class Planned(Exception):
    """The outcome of a task that is meant to raise. Its argument is the token."""


@functools.cache
def _log(folder: str) -> Log:
    return Log(Path(folder), f"executor-{os.getpid()}-{secrets.token_hex(2)}")


def execute(folder: str, key: str, seconds: float, raises: bool, _ballast: bytes, *inputs: str) -> str:
    """Log this execution with the tokens that it got from other tasks, and take some time."""
    token = secrets.token_hex(8)
    _log(folder).write(
        "executed", key=key, token=token, inputs=inputs, at=time.monotonic(), attempt=isthmus.get_task()
    )
    if seconds:
        time.sleep(seconds)
    if raises:
        raise Planned(token)
    return token
