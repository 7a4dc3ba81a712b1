"""Large values that cross a TCP link in chunks, so that small tasks do not wait behind them.

The scheduler sets the pace in both directions, and the client only answers. After an interrupt, a frame is
processed again. It then finds the state that its own later records left, so a chunk or a request that does
not fit is ignored. The scheduler ignores repeated answers.

The bytes of a chunk may take the chunk port instead. If that connection is gone, the record is ignored too,
because the scheduler then repeats it for the session.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final, cast

from .._base import limits
from .._ledger import Ledger
from .._protocol import transfer_records as records
from .._protocol import wire
from .._transport.memory import allocate
from .._transport.search import Search
from .outbox import Frame

if TYPE_CHECKING:
    from .._transport.tcp import ZeroMQChannel

_logger: Final = logging.getLogger("isthmus")


class _Download:
    """A value that is arriving. If there is no memory for it, its chunks are dropped."""

    def __init__(self, sizes: Sequence[int]) -> None:
        self.sizes = sizes
        self.lacking = sum(sizes)
        #: The number of the last chunk that was stored.
        self.last = 0
        try:
            self.memory: list[memoryview] | None = [allocate(size) for size in sizes]
        except MemoryError:
            self.memory = None

    def store(self, chunk: records.Chunk, data: wire.Bytes) -> None:
        end = chunk.offset + chunk.size
        if chunk.number <= self.last or chunk.part >= len(self.sizes) or end > self.sizes[chunk.part]:
            return
        if isinstance(data, wire.Missing):
            self.memory = None
        elif len(data) != chunk.size:
            raise wire.WireError(f"a chunk of {len(data)} bytes instead of {chunk.size}")
        if self.memory is not None:
            self.memory[chunk.part][chunk.offset : end] = data
        # No calls in this line; see `interrupts`.
        self.last, self.lacking = chunk.number, self.lacking - chunk.size


class Transfers:
    """The transfers of one session. The caller holds the lock of the link."""

    def __init__(
        self, ledger: Ledger, search: Search, later: Callable[[Callable[[], object]], object]
    ) -> None:
        self._uploads, self._search, self._later = ledger.uploads, search, later
        #: No chunk up to this number is sealed again: that is its nonce, and its bytes may have changed.
        self._last_sealed = 0
        self._downloads: dict[int, _Download] = {}
        #: They bypass the outbox, where a frame may wait for the credit that only these uploads can free.
        self.answers: deque[Frame] = deque()

    def take(self, frame: bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> None:
        """Process a `transfer` record with its attachments. Raises `WireError`."""
        message = records.decode(frame, record)
        if isinstance(message, records.Offer):
            self._downloads.pop(message.sequence, None)
            self._downloads[message.sequence] = _Download(message.sizes)
        elif isinstance(message, records.Chunk) and record.flags & records.IS_SEALED:
            if line := self._channel.sealed:
                line.awaited.append(message)
        elif isinstance(message, records.Chunk):
            if len(attachments) != 1:
                raise wire.WireError("a chunk without its bytes")
            if (line := self._channel.sealed) and line.awaited:
                # The scheduler has given up on the chunk port, and repeats these.
                self._channel.close_sealed()
            self._store(message, attachments[0])
        elif isinstance(message, records.Read):
            self._serve(message.chunk, bool(record.flags & records.IS_SEALED))
        elif isinstance(message, records.Invitation):
            if trouble := self._channel.open_sealed(message):
                self._give_up(trouble)
        else:
            self._uploads.pop(message.sequence, None)
            self._downloads.pop(message.sequence, None)

    @property
    def _channel(self) -> ZeroMQChannel:
        # Only a client whose addresses all use TCP asks for transfers.
        return cast("ZeroMQChannel", self._search.channel)

    @property
    def is_busy(self) -> bool:
        """Whether chunks are on their way at the chunk port. For any thread."""
        line = self._channel.sealed
        return line is not None and bool(line.awaited or line.requested)

    def move_chunks(self) -> bool:
        """Send and receive at the chunk port. Returns true if that may be possible again at once."""
        if (line := self._channel.sealed) is None:
            return False
        # Only one, because small tasks also wait while the scheduler stores what arrives together.
        if line.requested:
            line.send(*line.requested.popleft())
        for _ in range(limits.OPENED_CHUNKS_PER_TURN_MAX):
            if (arrived := line.receive()) is None:
                break
            self._store(*arrived)
        if line.trouble:
            self._give_up(line.trouble)
        return bool(arrived or line.requested)

    def _give_up(self, why: str) -> None:
        self._channel.close_sealed()
        words = "the chunk port of the scheduler at %s cannot be used (%s); large values take a slower way"
        self._later(partial(_logger.warning, words, self._channel.address, why))

    def _store(self, chunk: records.Chunk, data: wire.Bytes) -> None:
        if chunk.sequence in self._downloads:
            self._downloads[chunk.sequence].store(chunk, data)
        self.answers.append(Frame(1, 0, 0, records.received(chunk.number), ()))

    def _serve(self, chunk: records.Chunk, is_sealed: bool) -> None:
        parts = self._uploads.get(chunk.sequence)
        if parts is None:
            return
        end = chunk.offset + chunk.size
        if chunk.part >= len(parts) or end > len(parts[chunk.part]):
            raise wire.WireError("a request for bytes that were not announced")
        data = memoryview(parts[chunk.part])[chunk.offset : end]
        if not is_sealed:
            self.answers.append(Frame(1, 0, 0, records.chunk(chunk), (data,)))
        elif (line := self._channel.sealed) and chunk.number > self._last_sealed:
            # Do this first; see `interrupts`.
            self._last_sealed = chunk.number
            line.requested.append((chunk.number, data))

    def parts(self, sequence: int) -> Sequence[wire.Bytes]:
        """The parts of a value whose outcome has arrived; none if its future has them already."""
        download = self._downloads.get(sequence)
        if download is None:
            return ()
        if download.lacking:
            raise wire.WireError("an outcome without the chunks of its value")
        return download.memory or [wire.Missing.of(size) for size in download.sizes]

    def delivered(self, sequences: Iterable[int]) -> None:
        """These values are in their futures now."""
        for sequence in sequences:
            self._downloads.pop(sequence, None)

    def clear(self) -> None:
        """Drop everything, because the link has ended."""
        self.answers.clear()
        self._uploads.clear()
        self._downloads.clear()
