"""A topic in a Redis stream."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from datetime import timedelta
from typing import Any, Final, TypeVar

from ..._tasks.owner import Owner
from ..confirmation import Confirmation
from ..topics import Subscription, Topic, check_when_slow, decoding_error, gap_error
from . import limits
from .port import Port
from .reading import NOTHING, Reader
from .requests import Call, Hold, Row, Subscribe, Take
from .values import decode

T = TypeVar("T")

_numbers: Final = itertools.count(1)


class _Values(Reader):
    def __init__(self, port: Port, timeout: float | timedelta | None, *, skips_gaps: bool) -> None:
        super().__init__(port, timeout)
        self.subscription = next(_numbers)
        self._skips_gaps = skips_gaps
        self.missed = 0

    def count(self) -> int:
        return limits.REDIS_CALL_MESSAGES

    def arrived(self, take: Take) -> None:
        self.missed += take.missed
        if take.missed and not self._skips_gaps:
            raise gap_error(self.port.name, take.missed)

    def convert(self, row: Row, hold: Hold) -> Any:
        value, cause = decode(row.field, row.data, self.port.codec)
        if cause is None:
            return value
        self.missed += 1
        if not self._skips_gaps:
            raise decoding_error(self.port.name, cause)
        return NOTHING

    def close(self) -> None:
        if not self.is_closed:
            super().close()
            self.lane.submit(Call("unsubscribe", (self.subscription,), False, None))


class RedisSubscription(Subscription[T]):
    """See `Topic.subscribe`."""

    def __init__(self, reader: _Values) -> None:
        self._reader = reader
        self.missed = 0

    def __next__(self) -> T:
        try:
            value: T = self._reader.next()
        finally:
            self.missed = self._reader.missed
        if value is NOTHING:
            raise StopIteration
        return value

    async def __anext__(self) -> T:
        try:
            value: T = await self._reader.next_async()
        finally:
            self.missed = self._reader.missed
        if value is NOTHING:
            raise StopAsyncIteration
        return value

    def close(self) -> None:
        """See `Subscription`."""
        self._reader.close()

    async def __aexit__(self, *_: object) -> None:
        self.close()


class RedisTopic(Topic[T]):
    """A `Topic` in Redis."""

    _has_window = False

    def __init__(self, client: Owner | None, url: str, name: str, codec: Any = None) -> None:
        super().__init__(client, name)
        self._port = Port(client, url, "topic", name, codec)

    def open(self) -> RedisTopic[T]:
        """Internal. Raise the reason if Redis cannot be used."""
        self._port.lane().call("open")
        return self

    def publish(self, value: T) -> Confirmation[int]:
        """See `Topic`. Plain subscribers are not counted."""
        return self._port.send(value)

    def publish_many(self, values: Iterable[T]) -> Confirmation[int]:
        """See `Topic`."""
        return self._port.send_many(values)

    def subscribe(self, when_slow: str = "fail", timeout: float | timedelta | None = None) -> Subscription[T]:
        """See `Topic`."""
        check_when_slow(when_slow)
        # If this is interrupted, the reader is dropped, and ends the subscription.
        reader = _Values(self._port, timeout, skips_gaps=when_slow == "drop")
        lane = reader.lane
        policy = "wait" if when_slow == "wait" else "drop"
        request = Subscribe(reader.subscription, policy, lane.owner(), lane.answer())
        lane.submit(request)
        lane.wait(request.future)
        return RedisSubscription(reader)

    def __reduce__(self) -> tuple[Any, ...]:
        return RedisTopic, self._port.pickled()

    def __repr__(self) -> str:
        return f"<RedisTopic {self.name!r} at {self._port.address}>"
