"""Ways to hold a `block`, in a client or in an executor, while its writer goes on."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from typing import Any

from kit.stores import file_of, number_of

#: Each checks a block that this process holds, and lets go of it.
_held: list[Callable[[], bool]] = []


def take(array: Any, number: int, holder: str) -> int:
    """Check a block, and keep it in an "array", in a stopped "child", or not at all. Returns its inode."""
    assert number_of(array) == number
    if holder == "array":
        _held.append(lambda: number_of(array) == number)
    elif holder == "child":
        _held.append(_in_stopped_child(array, number))
    return file_of(array)


def release(choice: int) -> bool:
    """Let go of one of the blocks. Returns whether it still had its bytes."""
    return _held.pop(choice % len(_held))()


def _in_stopped_child(array: Any, number: int) -> Callable[[], bool]:
    if (child := os.fork()) == 0:
        try:
            os.kill(os.getpid(), signal.SIGSTOP)
            os._exit(number_of(array) != number)
        finally:
            os._exit(2)
    os.waitpid(child, os.WUNTRACED)

    def resume() -> bool:
        os.kill(child, signal.SIGCONT)
        return os.waitpid(child, 0)[1] == 0

    return resume
