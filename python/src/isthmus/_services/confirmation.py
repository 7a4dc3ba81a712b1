"""The future of a request to a broker, whatever its transport is."""

from __future__ import annotations

from collections.abc import Callable, Generator
from concurrent.futures import Future
from typing import Any, TypeVar

from .._base.durations import Duration, in_seconds
from .._session.task_table import outcome_lock

T = TypeVar("T")


class Confirmation(Future[T]):
    """The future of a `put`, a `publish`, an `ack` or a `nack`. It can also be awaited."""

    def cancel(self) -> bool:
        """Return false: the request is on its way, and cannot be taken back."""
        return False

    def result(self, timeout: Duration | None = None) -> T:
        """The value of the reply. Waits for at most `timeout` seconds."""
        return super().result(in_seconds(timeout))

    def exception(self, timeout: Duration | None = None) -> BaseException | None:
        """The exception that `result` would raise, or None. Waits for at most `timeout` seconds."""
        return super().exception(in_seconds(timeout))

    def __await__(self) -> Generator[Any, None, T]:
        import asyncio

        return asyncio.wrap_future(self).__await__()


class UnreadFailure:
    """Counts in `Ledger.unread` until it is read, so that closing the client raises it.

    A server may not close for a long time, so `warn` also gets it when its future is dropped unread.
    """

    is_read = True

    def __init__(
        self, unread: dict[str, tuple[int, str]], what: str, error: BaseException, warn: Callable[[str], None]
    ) -> None:
        if what.startswith(("an ack", "a nack", "a release")):
            # Nothing is lost: a message is delivered again, and a lock ends with its session.
            unread = {}
        self._unread, self._what, self._warn = unread, what, warn
        self._words = f"{what} was not confirmed: {error}"
        with outcome_lock:
            count, _ = unread.get(what, (0, ""))
            unread[what] = count + 1, self._words
            self.is_read = False

    def note_reading(self) -> None:
        """The program has got the error."""
        with outcome_lock:
            if not self.is_read:
                self.is_read = True
                count, words = self._unread.pop(self._what, (0, ""))
                if count > 1:
                    self._unread[self._what] = count - 1, words

    def __del__(self) -> None:
        if not self.is_read:
            self._warn(self._words)


def refused(error: BaseException) -> Confirmation[Any]:
    """The future of a request that was not sent."""
    future: Confirmation[Any] = Confirmation()
    future.set_exception(error)
    return future
