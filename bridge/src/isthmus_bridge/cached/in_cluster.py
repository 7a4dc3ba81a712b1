"""Results in the cache of the cluster, and the lock that lets equal calls run once."""

from __future__ import annotations

import contextlib
import pickle
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from isthmus_bridge.cached.entries import Entry
from isthmus_bridge.runtime import client_features

__all__ = ["NAME", "InCluster", "turn", "turn_async"]

NAME: Final = "isthmus.tasks"


class InCluster:
    """Has the interface of `Directory`."""

    def __init__(self, handle: bytes) -> None:
        self._cache = pickle.loads(handle)
        self._unavailable = client_features.load().unavailable

    def get(self, key: str) -> Entry | None:
        """The stored result; None if there is none, or the cache does not answer."""
        try:
            found = self._cache.get(key)
        except self._unavailable:
            return None
        if found is None:
            return None
        return Entry(found) if type(found) is bytes else Entry(*found)

    def put(self, key: str, entry: Entry) -> None:
        """Store a result. Raises the errors of the cache."""
        buffers = [pickle.PickleBuffer(buffer) for buffer in entry.buffers]
        is_usual = entry.is_plain and not buffers
        self._cache.put(key, entry.data if is_usual else (entry.data, buffers, entry.is_plain))

    def locked(self, key: str) -> contextlib.AbstractContextManager[None]:  # noqa: ARG002
        """No other cluster has these results, so `turn` is enough."""
        return contextlib.nullcontext()

    def locked_async(self, key: str) -> contextlib.AbstractAsyncContextManager[None]:  # noqa: ARG002
        """See `locked`."""
        return contextlib.nullcontext()


@contextlib.contextmanager
def turn(key: str) -> Iterator[None]:
    """Wait until no other task of the cluster computes this result. Others use the slot meanwhile.

    It does not wait on a worker whose tasks have no client.
    """
    with contextlib.ExitStack() as stack:
        try:
            client = client_features.load()
        except ImportError:
            pass
        else:
            with contextlib.suppress(client.unavailable):
                stack.enter_context(client.lock(f"{NAME}/{key}"))
        yield


@contextlib.asynccontextmanager
async def turn_async(key: str) -> AsyncIterator[None]:
    """Like `turn`, without blocking the event loop."""
    async with contextlib.AsyncExitStack() as stack:
        with contextlib.suppress(ImportError):
            client = client_features.load()
            with contextlib.suppress(client.unavailable):
                lock: Any = client.lock(f"{NAME}/{key}")
                await stack.enter_async_context(lock)
        yield
