"""The interface between a future and its client, whose classes are in higher layers."""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Final, Protocol

from .._values.pickling.packing import PickleOwner
from .ledger import Ledger

if TYPE_CHECKING:
    import asyncio

_logger = logging.getLogger("isthmus")

#: The functions behind `Future.replay` and `Future.stack`, by these names. A higher layer adds them.
debugging: Final[dict[str, Callable[..., Any]]] = {}


class Awaited(Protocol):
    """Something that a thread can wait for while it drives the link."""

    def done(self) -> bool:
        """Whether the wait is over."""


class AsyncWait(Protocol):
    """An `await` of a future inside a task."""

    def end(self) -> None:
        """The `await` has ended."""


class Owner(PickleOwner, Protocol):
    """The interface that a future needs from its client."""

    session_id: int
    ledger: Ledger
    #: The same object as in the ledger.
    released: deque[int]

    def wait_for(self, awaited: Awaited, timeout: float | None) -> bool:
        """Wait while the client continues to run. Returns false if `timeout` seconds have passed."""

    def noted_waiters(self, waiters: list[Any]) -> list[Any]:
        """The list of waiters; inside a task, a list that also reports waits to the scheduler."""

    def noted_await(self, loop: asyncio.AbstractEventLoop) -> AsyncWait | None:
        """A coroutine starts to await a future. Inside a task, returns an object that notes the end."""

    def fetch(self, future: Any) -> None:
        """Request the value of a task, even if it is large."""

    def cancel(self, future: Any, running: bool) -> bool:
        """See `Future.cancel`."""

    def cancel_interrupted(self, sequences: Iterable[int]) -> None:
        """A wait for these tasks was interrupted. Cancel them if the interrupt has this meaning."""

    def wake(self) -> None:
        """Wake the background thread."""


def run_callbacks(functions: list[Callable[[Any], object]], future: Any) -> None:
    """Call a user's callbacks. Their exceptions are logged, as in concurrent.futures."""
    for function in functions:
        try:
            function(future)
        except BaseException as error:
            # Log all exceptions in the client's own thread, since it must continue to serve the client.
            if not isinstance(error, Exception) and threading.current_thread() is threading.main_thread():
                raise
            _logger.exception("exception calling callback for %r", future)
