"""Sends the items of a running task to their reader, and knows when the task is too far ahead."""

from __future__ import annotations

import threading
import time
from collections import deque
from queue import SimpleQueue
from typing import Any, Final

from isthmus_bridge.values import neutral

from ..._protocol import service_records as records
from ..._protocol import wire
from ..._session.threads.subtasks import Attempt
from ..call import Call
from ..handle import calls_of
from . import limits
from .heads import Heads
from .items import Shelf, TaskClient
from .protocol import SERVICE
from .splices import digest_after

_monotonic: Final = time.monotonic


class Writer:
    """The writing end of a stream, for one attempt. Only `flush` may be called from another thread."""

    def __init__(self, client: TaskClient, name: str, attempt: Attempt) -> None:
        self._client = client
        self._calls = calls_of(client)
        self.engine = self._calls.engine
        self._name = name
        self._attempt = attempt
        self._lock = threading.RLock()
        #: The number of the first of the gathered items.
        self.first = 0
        #: Of the items before it. None if the stream cannot resume, so that nothing will be compared.
        self.digest: int | None = None
        self.heads = Heads()
        self._gathered: list[bytes] = []
        #: The bytes of all items so far, and of those before the gathered ones.
        self._bytes = self._sent_bytes = 0
        #: The open writes, each with the number of its first item and the bytes before it.
        self._writes: deque[tuple[Call[Any], int, int]] = deque()
        #: When the next item may be sent alone.
        self._send_at = 0.0
        self._is_flush_due = False
        self._shelf: Shelf | None = None

    def skip(self, item: bytes | wire.Payload) -> None:
        """The reader has this item from an earlier attempt."""
        self.digest = digest_after(self.digest or 0, item)

    def add(self, payload: bytes) -> bool:
        """Send a small item now or within a moment. Returns whether to ask for the `obstacle`."""
        gathered = self._gathered
        gathered.append(payload)
        self._bytes += len(payload)
        now = _monotonic()
        if now >= self._send_at:
            earliest = now - limits.PROMPT_ITEMS_MAX * limits.GATHER_ITEMS_SECONDS
            self.flush()
            # Sending does not count, or a busy machine would send each item alone and fall further behind.
            self._send_at = max(self._send_at, earliest) + limits.GATHER_ITEMS_SECONDS + _monotonic() - now
            return True
        if (
            len(gathered) < limits.ITEMS_PER_WRITE_MAX
            and self._bytes - self._sent_bytes < limits.BYTES_PER_WRITE_MAX
        ):
            if not self._is_flush_due:
                self._is_flush_due = True
                _flusher.ask(self)
            return False
        self.flush()
        return True

    def add_large(self, item: wire.Payload) -> None:
        """Send a large item. Blocks until it is copied."""
        self.flush()
        shelf = self._shelf = self._shelf or Shelf(self._client)
        future, payload = shelf.put(item)
        with self._lock:
            self._gathered.append(payload)
            self._bytes += len(payload)
            self.flush(large=item)
            # So two large items can be on their way.
            self._bytes += limits.UNREAD_BYTES_MAX // 2
            self._sent_bytes = self._bytes
            shelf.kept.append((future, self._writes[-1][0]))

    def flush(self, *, was_asked: bool = False, large: wire.Payload | None = None) -> None:
        """Send the gathered items. `large` is the item that the only gathered payload stands for."""
        with self._lock:
            if was_asked:
                self._is_flush_due = False
            first, items = self.first, self._gathered.copy()
            if not items:
                return
            count, payloads = len(items), b"".join(items)
            size = len(payloads)
            digest = None if self.digest is None else digest_after(self.digest, large or payloads)
            arguments = {"first": first} if digest is None else {"first": first, "digest": digest}
            call = self._call("write", neutral.pack(arguments), payloads)
            # No calls in these lines; see `interrupts`. The service drops what is written twice.
            self._writes += ((call, first, self._sent_bytes),)
            del self._gathered[:count]
            self.first += count
            self.digest = digest
            self._sent_bytes += size
        self._calls.push()

    def obstacle(self) -> Call[Any] | None:
        """The write to wait for before the next item, if the reader is too far behind. Raises its failure."""
        writes = self._writes
        while writes and writes[0][0].done():
            writes[0][0].result()
            writes.popleft()
        if self._shelf is not None:
            self._shelf.drop_taken()
        if not writes:
            return None
        oldest, first, before = writes[0]
        is_full = (
            self.first - first >= limits.UNREAD_ITEMS_MAX or self._bytes - before >= limits.UNREAD_BYTES_MAX
        )
        return oldest if is_full else None

    def last_calls(self) -> list[Call[Any]]:
        """What has to end before the task does. Its outcome must not overtake items, nor free large ones."""
        self.flush()
        if any(call.error is not None for call, _, _ in self._writes.copy()):
            return []
        return [call for _, call in (self._shelf.kept if self._shelf else ())] + [self.sync()]

    def sync(self) -> Call[Any]:
        """Ask for the number of items that the reader has got. The reply comes when none is on its way."""
        call = self._call("sync", b"", b"")
        self._calls.push()
        return call

    def close(self) -> None:
        """Free the large items. The scheduler ends the open calls with the attempt."""
        if self._shelf is not None:
            self._shelf.close()

    def _call(self, verb: str, arguments: bytes, payloads: bytes) -> Call[Any]:
        body = records.call_body(SERVICE, verb, self._name, arguments, self._attempt)
        call: Call[Any] = Call(self._calls, body + payloads)
        call.flags = records.NAMES_ATTEMPT
        self._calls.add(call)
        return call


class _Flusher:
    """A thread that sends gathered items, because their generator may not return for a long time."""

    def __init__(self) -> None:
        self._asked: SimpleQueue[Writer] = SimpleQueue()
        self._is_started = False

    def ask(self, writer: Writer) -> None:
        """Flush this writer in a moment."""
        self._asked.put(writer)
        if not self._is_started:
            threading.Thread(target=self._run, name="isthmus streams", daemon=True).start()
            self._is_started = True

    def _run(self) -> None:
        while True:
            self._flush_soon(self._asked.get())

    def _flush_soon(self, first: Writer) -> None:
        time.sleep(limits.GATHER_ITEMS_SECONDS)
        first.flush(was_asked=True)
        for _ in range(self._asked.qsize()):
            self._asked.get().flush(was_asked=True)


_flusher: Final = _Flusher()
