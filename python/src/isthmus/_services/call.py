"""One call of a service, from its request to its last reply. It is also the future that users get."""

from __future__ import annotations

import sys
import threading
from collections import deque
from collections.abc import Callable, Generator
from concurrent.futures import InvalidStateError
from concurrent.futures import TimeoutError as FutureTimeoutError
from concurrent.futures._base import FINISHED, PENDING
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar

from isthmus_bridge.values import neutral

from .._base import limits as client_limits
from .._base.durations import Duration, in_seconds
from .._session.future_internals import Arrival
from .._session.future_owner import Awaited, run_callbacks
from .._session.task_table import EXCEPTION, NOTHING, RAW, VALUE, Entry, outcome_lock
from .._session.threads.engine import Engine
from .._session.threads.subtasks import Attempt
from . import limits
from .confirmation import Confirmation, UnreadFailure

T = TypeVar("T")

_condition: Final = threading.Condition(outcome_lock)
#: An executor decodes plain values many times as fast as Python does. It returns None for any other data.
_unpack_plain: Final = getattr(sys.modules.get("_isthmus"), "unpack_plain", lambda _: None)


def value_of(data: bytes) -> Any:
    """Decode the value of a reply."""
    # Ids and tokens are integers of 64 bits.
    if len(data) == 9 and data[0] == 0xCF:
        return int.from_bytes(data[1:], "big")
    return (_unpack_plain(data) or neutral.unpack(data)) if data else None


class Table(Protocol):
    """The interface that a call needs from the table of its client."""

    engine: Engine

    def warn(self, words: str) -> None:
        """Log a warning. Can be called from any thread at any time, under any lock."""


class Window:
    """The unconfirmed puts to one queue or topic."""

    __slots__ = ("__weakref__", "calls", "size")

    def __init__(self) -> None:
        self.calls = self.size = 0


class Scope:
    """The calls that one attempt makes through the client of its task."""

    def __init__(self, attempt: Attempt) -> None:
        self.attempt = attempt
        self.has_ended = False
        #: Its puts that have failed. The task fails too, unless it has looked at them.
        self.failed: list[Call[Any]] = []
        #: Releases each lock that it holds, by the token.
        self.locks: dict[int, Callable[[], Call[None]]] = {}
        #: The `Holder` of each message that it has read and not settled, by the queue and the id.
        self.messages: dict[tuple[str, int], Any] = {}


class Call(Entry[T], Confirmation[T]):
    """A request and its reply. Many are made and few are looked at, so the reply is decoded when it is read.

    The thread that receives replies holds `outcome_lock`. After an interrupt it repeats a step without harm.
    """

    __slots__ = ("body", "request", "table", "what", "window")

    #: What the record says after its numbers, and its flags.
    body: bytes
    flags = 0
    #: For a stream: the items that have arrived, and how many may be sent in all.
    received = limit = 0
    #: Whether the scheduler was asked to cancel it, and whether nobody will take its result.
    is_cancelled = is_unwanted = False
    scope: Scope | None = None
    group: Group | None = None
    _failure: UnreadFailure | None = None

    def __init__(self, table: Table, body: bytes, what: str = "", window: Window | None = None) -> None:
        self.table = table
        self.body = body
        #: Names a change for which nobody has to wait. Its client and its task wait for it when they end.
        self.what = what
        self.window = window
        #: Its number; 0 until it is in the outbox.
        self.request = 0
        self._state = PENDING
        self._stage = NOTHING
        self._watchers = None

    # What the table does.

    def take(self, value: bytes, payloads: bytes, items: int, place: tuple[int, int, int]) -> None:
        """A reply has brought items. `place` grows with each reply, unless it is processed again."""

    def succeed(self, value: bytes, payloads: bytes) -> None:
        """The last reply has arrived."""
        if self._stage == NOTHING:
            self._data, self._head, self._stage, self._state = value, payloads, RAW, FINISHED
        if self._watchers is not None or self.group is not None:
            self._announce_end()

    def fail(self, error: BaseException) -> None:
        """The call has failed."""
        if self._stage == NOTHING:
            if self.what and self.group is None:
                self._failure = UnreadFailure(
                    self.table.engine.ledger.unread, self.what, error, self.table.warn
                )
                if self.scope is not None and self.window is not None:
                    self.scope.failed.append(self)
            self._data, self._stage, self._state = error, EXCEPTION, FINISHED
        self._announce_end()

    def give_back(self) -> None:
        """Add the calls that undo what this one has acquired for nobody. It has ended."""

    def _announce_end(self) -> None:
        if self.group is not None:
            self.group.part_ended(self, self.error)
        watchers = self._watchers
        if watchers is None:
            return
        for waiter in watchers.waiters:
            if self not in waiter.finished_futures:
                (waiter.add_exception if self._stage == EXCEPTION else waiter.add_result)(self)
        self._announce()

    def _announce(self) -> None:
        """Wake the threads and coroutines that wait."""
        watchers = self._watch()
        for sleeper in watchers.sleepers:
            if sleeper.locked():
                sleeper.release()
        watchers.sleepers = []
        if watchers.callbacks:
            self.table.engine.ledger.call_back(self, [Call._run_callbacks])

    def _run_callbacks(self) -> None:
        watchers = self._watch()
        with outcome_lock:
            callbacks, watchers.callbacks = watchers.callbacks, []
        run_callbacks(callbacks, self)

    # What services use.

    @property
    def error(self) -> BaseException | None:
        """Why it has failed, if it has."""
        return self._data if self._stage == EXCEPTION else None

    @property
    def is_unseen(self) -> bool:
        """Whether it is a change that has failed, and nobody has asked."""
        return self._failure is not None and not self._failure.is_read

    @property
    def payloads(self) -> bytes:
        """Those of its reply, still encoded."""
        payloads: bytes = self._head
        return payloads

    def listen(self, callback: Callable[[Any], object], awaited: Awaited) -> bool:
        """Call `callback` at the next reply. Returns false, without any effect, if `awaited` is done."""
        watchers = self._watch()
        with outcome_lock:
            if awaited.done():
                return False
            watchers.callbacks.append(callback)
        return True

    def stop_listening(self, callback: Callable[[Any], object]) -> None:
        """Undo `listen`."""
        watchers = self._watch()
        with outcome_lock:
            if callback in watchers.callbacks:
                watchers.callbacks.remove(callback)

    def forked(self) -> None:
        """In a forked child, nobody waits for it, and it is the parent's to report."""
        self._watchers, self.what, self.group = None, "", None

    # The interface of concurrent.futures.

    if not TYPE_CHECKING:  # they are attributes of the base class

        @property
        def _condition(self) -> threading.Condition:
            return _condition

        @property
        def _waiters(self) -> list[Any]:
            return self.table.engine.noted_waiters(self._watch().waiters)

    def done(self) -> bool:
        """Whether the last reply has arrived."""
        return self._stage != NOTHING

    def cancelled(self) -> bool:
        """Return false; see `cancel`."""
        return False

    def running(self) -> bool:
        """Whether it is not confirmed yet."""
        return self._stage == NOTHING

    def result(self, timeout: Duration | None = None) -> T:
        """The value of the reply. Waits for at most `timeout` seconds."""
        error = self.exception(timeout)
        if error is not None:
            try:
                raise error
            finally:
                # The traceback refers to this frame, so this avoids a reference cycle.
                self = error = None  # type: ignore[assignment]
        with outcome_lock:
            if self._stage == RAW:
                self._data, self._stage = value_of(self._data), VALUE
        value: T = self._data
        return value

    def exception(self, timeout: Duration | None = None) -> BaseException | None:
        """The exception that `result` would raise, or None. Waits for at most `timeout` seconds."""
        timeout = in_seconds(timeout)
        if self._stage == NOTHING and not wait_for_confirmation(self.table.engine, Reply(self), timeout):
            raise FutureTimeoutError(f"{self.what or 'the call'} was not confirmed within {timeout} seconds")
        if self._failure is not None:
            self._failure.note_reading()
        return self.error

    def add_done_callback(self, fn: Callable[[Any], object]) -> None:
        """Call `fn` with this future when it is done: in the client's own thread, or at once."""
        if not self.listen(fn, self):
            run_callbacks([fn], self)

    def set_running_or_notify_cancel(self, *_: object) -> Any:
        """Raise `InvalidStateError`: only executors for threads and processes use this method."""
        raise InvalidStateError(f"{self!r} can only be set by the cluster")

    set_result = set_exception = set_running_or_notify_cancel  # type: ignore[assignment]

    def __await__(self) -> Generator[Any, None, T]:
        if not self.done():
            yield from wait_async(Reply(self), None, lends=True).__await__()
        return self.result()

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because it belongs to the connection of its client."""
        raise TypeError(f"{self!r} cannot be pickled: pass its result")

    def __repr__(self) -> str:
        state = "pending" if not self.done() else "finished" if self.error is None else "failed"
        return f"<Confirmation of {self.what or 'a call'}: {state}>"


class Group(Call[Any]):
    """The future of several calls. It ends with the last of them, and fails with the first error."""

    def __init__(self, table: Table, what: str, window: Window | None, scope: Scope | None) -> None:
        super().__init__(table, b"", what, window)
        self.scope = scope
        self._parts: set[Call[Any]] = set()
        self._value: bytes | None = None
        #: The first error of a part.
        self.trouble: BaseException | None = None

    def include(self, part: Call[Any]) -> None:
        """Add a call before it is sent."""
        part.group = self
        self._parts.add(part)

    def close(self, value: object) -> None:
        """There are no more parts. `value` is the result if all succeed."""
        with outcome_lock:
            # A part may have been interrupted before it was sent.
            self._parts = {part for part in self._parts if part.request}
            self._value = neutral.pack(value)
            self._end_if_complete()

    def part_ended(self, part: Call[Any], error: BaseException | None) -> None:
        """The caller holds `outcome_lock`."""
        self.trouble = self.trouble or error
        self._parts.discard(part)
        self._end_if_complete()

    def _end_if_complete(self) -> None:
        if self._parts or self._value is None:
            return
        if self.trouble is None:
            self.succeed(self._value, b"")
        else:
            self.fail(self.trouble)


class Stream(Call[Any]):
    """A call with many replies. Any thread takes from `items`, in steps without calls; see `interrupts`."""

    def __init__(self, table: Table, limit: int) -> None:
        super().__init__(table, b"")
        self.limit = limit
        self.items: deque[Any] = deque()
        #: The last `received` that the scheduler was told.
        self.reported = 0
        #: The mean size of the items in the last reply.
        self.item_bytes = 1
        self._place = (0, 0, 0)

    def parse(self, value: Any, payloads: bytes) -> list[Any]:
        """The items of a reply. Raises `WireError`."""
        raise NotImplementedError

    def look(self) -> None:
        """Called by the client's thread from time to time, while the stream is open."""

    def take(self, value: bytes, payloads: bytes, items: int, place: tuple[int, int, int]) -> None:
        """See `Call`."""
        if place > self._place:
            found = self.parse(value_of(value), payloads)
            size = len(payloads) // max(1, len(found)) or self.item_bytes
            # No calls in these lines; see `interrupts`.
            self.items += found
            self.received += items
            self._place, self.item_bytes = place, size
        if self._watchers is not None:
            self._announce()

    def room(self, most: int) -> int:
        """How many items to ask for ahead, so that large ones do not fill the memory."""
        return max(1, min(most, limits.PREFETCH_BYTES_MAX // self.item_bytes))


class Reply(Arrival):
    """Waits for the end of a call."""

    __slots__ = ()

    future: Any

    def __init__(self, call: Call[Any]) -> None:
        self.future = call


class Items(Reply):
    """Waits until a stream has received more than it has now, has ended, or was given up."""

    __slots__ = ("_received",)

    def __init__(self, stream: Stream, received: int) -> None:
        self.future = stream
        self._received = received

    def done(self) -> bool:
        """See `Awaited`."""
        stream = self.future
        return bool(stream.received > self._received or stream.done() or stream.is_unwanted)


def wait_for_confirmation(engine: Engine, awaited: Awaited, timeout: float | None) -> bool:
    """Like `Engine.wait_for`. A task lends its slot only if this takes longer than a write to a disk."""
    moment = client_limits.CONFIRM_SECONDS
    if engine.blocked is None or (timeout is not None and timeout <= moment):
        return engine.lead.wait_for(awaited, timeout)
    rest = None if timeout is None else timeout - moment
    return engine.lead.wait_for(awaited, moment) or engine.wait_for(awaited, rest)


async def wait_async(awaited: Reply, timeout: float | None, *, lends: bool) -> bool:
    """Like `Engine.wait_for`, without blocking the event loop."""
    import asyncio

    call: Call[Any] = awaited.future
    loop = asyncio.get_running_loop()
    woken = asyncio.Event()

    def wake(_: object) -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(woken.set)

    has_time = timeout is None or timeout > 0

    def time_is_up() -> None:
        nonlocal has_time
        has_time = False
        woken.set()

    timer = None if timeout is None else loop.call_later(timeout, time_is_up)
    noted = call.table.engine.noted_await(loop) if lends else None
    try:
        while has_time and call.listen(wake, awaited):
            await woken.wait()
            woken.clear()
        return awaited.done()
    finally:
        call.stop_listening(wake)
        if timer is not None:
            timer.cancel()
        if noted is not None:
            noted.end()
