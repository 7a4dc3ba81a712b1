"""Results in the cache of the cluster, and the lock that lets equal calls run once."""

from __future__ import annotations

import contextlib
import pickle
import struct
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from isthmus_bridge.base import client_features
from isthmus_bridge.tasks.cached.entries import Entry
from isthmus_bridge.tasks.cached.leases import Lease

__all__ = ["NAME", "TOKEN", "InCluster", "turn", "turn_async"]

NAME: Final = "isthmus.tasks"
#: Clients answer repeated calls themselves only while this key keeps its value.
TOKEN: Final = "token"
#: The time of storing, and the size of the fingerprint. That and the pickle follow.
_HEAD: Final = struct.Struct("<dI")


class InCluster:
    """The results of one function. Has the interface of `Directory`."""

    def __init__(self, handle: bytes, group: str) -> None:
        self._start = f"{group}/"
        self._cache = pickle.loads(handle)
        self._unavailable = client_features.load().unavailable

    def get(self, key: str) -> Entry | None:
        """The stored result; None if there is none, or the cache does not answer."""
        try:
            found = self._cache.get(self._start + key)
        except self._unavailable:
            return None
        if found is None:
            return None
        data, buffers, is_plain = (found, (), True) if type(found) is bytes else found
        stored_at, size = _HEAD.unpack_from(data)
        end = _HEAD.size + size
        return Entry(data[end:], buffers, is_plain, stored_at, data[_HEAD.size : end])

    def lease(self, key: str, *, refreshes: bool) -> Lease:
        """Take the right to store a result. It and its use raise the errors of the cache."""
        return _KeyLease(self._cache, self._start, key, refreshes=refreshes)

    def revoke_answers(self) -> None:
        """Make all clients forget the results that they have read. Raises the errors of the cache."""
        self._cache.delete(TOKEN)

    def locked(self, key: str) -> contextlib.AbstractContextManager[None]:  # noqa: ARG002
        """No other cluster has these results, so `turn` is enough."""
        return contextlib.nullcontext()

    def locked_async(self, key: str) -> contextlib.AbstractAsyncContextManager[None]:  # noqa: ARG002
        """See `locked`."""
        return contextlib.nullcontext()


class _KeyLease:
    """The cache's own lease on the key of the result."""

    def __init__(self, cache: Any, start: str, key: str, *, refreshes: bool) -> None:
        self._cache = cache
        self._leases = client_features.load().cache_leases(cache)
        self._start = start
        self._name = start + key
        self._refreshes = refreshes
        self._version: int = self._leases.take(self._name)

    def fill(self, key: str, entry: Entry) -> bool:
        name = self._start + key
        # What the call has imported can change its key. The new lease counts only if the first still stands.
        version = self._version if name == self._name else self._leases.take(name)
        stands = name == self._name or self._leases.take(self._name) == self._version
        if stands and self._leases.fill(name, _cache_value(entry), version):
            return True
        if self._refreshes:
            # What another call has stored meanwhile may be older than the refresh.
            self._cache.delete(name)
        return False

    def close(self) -> None:
        """The cache drops unused leases by itself."""


def _cache_value(entry: Entry) -> Any:
    buffers = [pickle.PickleBuffer(buffer) for buffer in entry.buffers]
    is_usual = entry.is_plain and not buffers
    data = _HEAD.pack(entry.stored_at, len(entry.fingerprint)) + entry.fingerprint + entry.data
    return data if is_usual else (data, buffers, entry.is_plain)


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
