"""Large values that cross a TCP link in chunks, so that small tasks do not wait behind them.

The scheduler sets the pace in both directions, and the client only answers. After an interrupt, a frame is
processed again. It then finds the state that its own later records left, so a chunk or a request that does
not fit is ignored. The scheduler ignores repeated answers.

With a ticket, the rest of a value takes the chunk port of a store instead; see `tickets`.
"""

from __future__ import annotations

import weakref
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from ..._protocol import transfer_records as records
from ..._protocol import wire
from ..._transport.memory import allocate
from ..._transport.search import Search
from ..ledger import Ledger
from .outbox import Frame

if TYPE_CHECKING:
    from ..._transport.sealed import SealedLine
    from .tickets import TicketRun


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

    def __init__(self, ledger: Ledger, search: Search) -> None:
        self._uploads, self._search = ledger.uploads, search
        #: The tickets that are not answered yet, by their numbers.
        self.runs: dict[int, TicketRun] = {}
        #: Also those that were dropped, for as long as their threads run.
        self._started: weakref.WeakSet[TicketRun] = weakref.WeakSet()
        #: The number of the last ticket of each purpose, since none may be used twice.
        self._last_tickets: dict[int, int] = {}
        #: Lets the link have a turn. It is called from the threads of tickets.
        self.wake: Callable[[], None] = lambda: None
        self._downloads: dict[int, _Download] = {}
        #: They bypass the outbox, where a frame may wait for the credit that only these uploads can free.
        self.answers: deque[Frame] = deque()

    def take(self, frame: bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> None:
        """Process a `transfer` record with its attachments. Raises `WireError`."""
        message = records.decode(frame, record)
        if isinstance(message, records.Offer):
            self._downloads.pop(message.sequence, None)
            self._downloads[message.sequence] = _Download(message.sizes)
        elif isinstance(message, records.Chunk):
            if len(attachments) != 1:
                raise wire.WireError("a chunk without its bytes")
            self._store(message, attachments[0])
        elif isinstance(message, records.Read):
            self._serve(message.chunk)
        elif isinstance(message, records.Ticket):
            self._start(message)
        else:
            self._drop([run for run in self.runs.values() if run.ticket.sequence == message.sequence])
            self._uploads.pop(message.sequence, None)
            self._downloads.pop(message.sequence, None)

    def _start(self, ticket: records.Ticket) -> None:
        from .tickets import TicketRun

        if ticket.number > self._last_tickets.get(ticket.purpose, 0):
            host = ticket.host or self._search.channel.address.removeprefix("tcp://").rpartition(":")[0]
            run = TicketRun(ticket._replace(host=host), self._work_for(ticket), self.wake)
            self._started.add(run)
            # No calls in this line; see `interrupts`.
            self.runs[ticket.number], self._last_tickets[ticket.purpose] = run, ticket.number
        if ticket.number in self.runs:
            self.runs[ticket.number].start()

    def _work_for(self, ticket: records.Ticket) -> Callable[[SealedLine], Iterable[int]]:
        if ticket.purpose == records.FETCH and (download := self._downloads.get(ticket.sequence)):
            sizes, memory, start = download.sizes, download.memory, sum(download.sizes) - download.lacking
            return lambda line: line.fetch(sizes, memory, start)
        if ticket.purpose == records.SEND and (parts := self._uploads.get(ticket.sequence)):
            return lambda line: line.serve(parts)
        return lambda _: ()

    def answer_tickets(self) -> None:
        """Tell the scheduler how far the tickets that have ended have got."""
        for number, run in list(self.runs.items()):
            if run.failure is None:
                continue
            download = (
                self._downloads.get(run.ticket.sequence) if run.ticket.purpose == records.FETCH else None
            )
            fetched = 0 if download is None else run.moved_bytes
            answer = (Frame(1, 0, 0, records.ticket_ended(number, fetched, run.failure), ()),)
            # No calls in these lines; see `interrupts`.
            if download is not None:
                download.lacking -= fetched
            self.answers += answer
            del self.runs[number]

    def _drop(self, runs: list[TicketRun]) -> None:
        for run in runs:
            run.is_dropped = True
            del self.runs[run.ticket.number]

    def _store(self, chunk: records.Chunk, data: wire.Bytes) -> None:
        if chunk.sequence in self._downloads:
            self._downloads[chunk.sequence].store(chunk, data)
        self.answers.append(Frame(1, 0, 0, records.received(chunk.number), ()))

    def _serve(self, chunk: records.Chunk) -> None:
        parts = self._uploads.get(chunk.sequence)
        if parts is None:
            return
        end = chunk.offset + chunk.size
        if chunk.part >= len(parts) or end > len(parts[chunk.part]):
            raise wire.WireError("a request for bytes that were not announced")
        data = memoryview(parts[chunk.part])[chunk.offset : end]
        self.answers.append(Frame(1, 0, 0, records.chunk(chunk), (data,)))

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

    def stop_threads(self) -> None:
        """The client closes, and its program may exit next."""
        for run in list(self._started):
            run.stop()

    def clear(self) -> None:
        """Drop everything, because the link has ended."""
        self._drop(list(self.runs.values()))
        self._last_tickets.clear()
        self.answers.clear()
        self._uploads.clear()
        self._downloads.clear()
