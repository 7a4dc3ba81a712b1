"""The methods of clients and views for streams. Their modules are imported on first use."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar, cast, overload

if TYPE_CHECKING:
    from .._streams.stream import Starter, Stream
    from ..options import SwiftFunction

T = TypeVar("T")


class StreamMethods:
    """Runs generators."""

    @overload
    def stream(self, fn: SwiftFunction, /, *args: Any, **kwargs: Any) -> Stream[Any]: ...

    @overload
    def stream(
        self, fn: Callable[..., Iterator[T] | AsyncIterator[T]], /, *args: Any, **kwargs: Any
    ) -> Stream[T]: ...

    def stream(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Stream[Any]:
        """Run the generator `fn(*args, **kwargs)` on the cluster, and read its items as they come.

        `fn` may also be an asynchronous generator, or `swift(name)`. Arguments are as for `submit`. The
        result is for `for` and `async for`, and raises an exception of the task after the items before it.

        The generator waits while the reader is far behind. It is stopped when the stream is closed or
        dropped, and when the client is shut down. If its process is lost, the stream ends with an error. With
        the option `idempotent=True` it runs again instead, and the items that were delivered are left out.
        """
        from .._streams.stream import start

        return start(cast("Starter", self), fn, args, kwargs)
