"""Fails a stream that resumes, and whose generator does not repeat what the earlier attempt has delivered."""

from __future__ import annotations

import zlib
from typing import Any

from ..._protocol import service_records as records
from ..._protocol import wire
from ...errors import TaskLost
from ..call import Call


def digest_after(earlier: int, encoded: bytes | wire.Payload) -> int:
    """The digest of a stream once it has these small items, or this large one."""
    for part in [encoded] if isinstance(encoded, bytes) else [encoded.data, *encoded.buffers]:
        earlier = zlib.crc32(part, earlier)
    return earlier


class Delivered:
    """What the reader has from earlier attempts, according to the reply to the first `sync`."""

    def __init__(self, sync: Call[Any], name: str) -> None:
        self.count: int = sync.result()
        # The scheduler adds their digest, unless it has restarted since.
        self._digests = [int(text) for _, text in records.decode_payloads(sync.payloads)]
        self._name = name

    def compare_digest(self, digest: int | None) -> None:
        """The generator has yielded as many items again, and these have this digest."""
        if self._digests and digest not in self._digests:
            raise self._error("they differ this time, at least in their encoding")

    def compare_count(self, count: int) -> None:
        """The generator has ended after `count` items."""
        if count < self.count:
            raise self._error(f"it has ended after {count} items this time")

    def _error(self, evidence: str) -> TaskLost:
        return TaskLost(
            f"the stream of {self._name} cannot resume after {self.count} items, because {evidence}. Start "
            "it again, and say idempotent=True only if every run yields the same items"
        )
