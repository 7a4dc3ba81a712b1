"""Warns when a stream resumes, and its generator does not repeat what the earlier attempt has delivered."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from isthmus_bridge.runtime import guests

from ..._protocol import service_records as records
from ..._protocol import wire
from ..call import Call
from ..codec import decode
from .items import encode


class Delivered:
    """What the reader has from earlier attempts, according to the reply to the first `sync`."""

    def __init__(self, sync: Call[Any], name: str, is_neutral: bool) -> None:
        self.count: int = sync.result()
        # The scheduler adds the last item, unless it has restarted since.
        self._last = records.decode_payloads(sync.payloads)
        self._name = name
        self._is_neutral = is_neutral

    def compare_last(self, item: Any) -> None:
        """`item` is what the generator yields this time in the place of the last delivered item."""
        differs = False
        # An item that cannot be copied or compared is no evidence, and must not fail the stream.
        with suppress(Exception):
            differs = self._differs(item)
        if differs:
            self._warn("the last of them differs this time")

    def compare_count(self, count: int) -> None:
        """The generator has ended after `count` items."""
        if count < self.count:
            self._warn(f"it has ended after {count} items this time")

    def _differs(self, item: Any) -> bool:
        if not self._last or self._last[0][0] == wire.RAW:
            return False
        payload = encode(item, self._is_neutral, self.count)
        if not isinstance(payload, bytes):
            return True
        earlier, repeated = self._last[0], records.decode_payloads(payload)[0]
        if earlier == repeated:
            return False
        # Equal values can have different pickles. But some, such as NaN, do not even equal their own copies.
        copy = decode(*repeated)
        return _equal(copy, decode(*repeated)) and not _equal(copy, decode(*earlier))

    def _warn(self, evidence: str) -> None:
        guests.warn_client(
            f"the stream of {self._name} was resumed after {self.count} items, but {evidence}, so its reader "
            "gets parts of different runs. Say idempotent=True only if every run yields the same items"
        )


def _equal(one: Any, other: Any) -> bool:
    result = one == other
    # Arrays compare element by element.
    return bool(result.all() if hasattr(result, "all") else result)
