"""The future of a request to a broker, whatever its transport is."""

from __future__ import annotations

import asyncio
from collections.abc import Generator
from concurrent.futures import Future
from typing import Any, TypeVar

from .._base.durations import Duration, in_seconds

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
        return asyncio.wrap_future(self).__await__()


def refused(error: BaseException) -> Confirmation[Any]:
    """The future of a request that was not sent."""
    future: Confirmation[Any] = Confirmation()
    future.set_exception(error)
    return future
