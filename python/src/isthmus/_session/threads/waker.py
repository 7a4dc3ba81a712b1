"""Wakes a thread that sleeps in `poll`."""

from __future__ import annotations

import os
from typing import Final

_READ_BYTES: Final = 256


class Waker:
    """A pipe that is closed when no reference to it is left.

    Its owner never closes it explicitly. Another thread may be about to use the descriptor, and after closing
    it, the same number could belong to a file of the user.
    """

    __slots__ = ("_other_end", "descriptor")

    def __init__(self) -> None:
        # Not an eventfd, which only Linux has.
        self.descriptor, self._other_end = os.pipe()
        os.set_blocking(self.descriptor, False)
        os.set_blocking(self._other_end, False)

    def wake(self) -> None:
        """Wake the sleeping thread. Can be called from any thread at any time, under any lock."""
        try:
            os.write(self._other_end, b"!")
        except BlockingIOError:
            # A full pipe wakes it too.
            return

    def clear(self) -> None:
        """Reset the signal."""
        try:
            while len(os.read(self.descriptor, _READ_BYTES)) == _READ_BYTES:
                pass
        except BlockingIOError:
            return

    def __del__(self) -> None:
        try:
            os.close(self.descriptor)
        finally:
            os.close(self._other_end)


class ClosedWaker(Waker):
    """Replaces the waker of a client that has ended."""

    __slots__ = ()

    def __init__(self) -> None:
        self.descriptor = -1

    def wake(self) -> None:
        """Do nothing: no thread is sleeping."""

    def clear(self) -> None:
        """Do nothing: there is no signal."""

    def __del__(self) -> None:
        """Do nothing: there is no descriptor."""


CLOSED: Final = ClosedWaker()
