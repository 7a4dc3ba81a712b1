"""`map`: many calls in few tasks, with ordered results and bounded memory.

Elements are sent in chunks. The run time of elements is measured, and a chunk is sized to run for 5 ms at
first, and later for 45. This is long enough to hide the overhead of a task, and short enough to spread the
work over all slots and to return results early. The iterables are read only a limited way ahead, and not for
long while a result is ready. If an executor dies, or a chunk is too large for the stores, it is split in
halves until the element that causes this is alone.
"""

from __future__ import annotations

import logging
import operator
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import CancelledError
from concurrent.futures import TimeoutError as FutureTimeoutError
from dataclasses import replace
from typing import Any, Final

from isthmus_bridge.pickles.captured import holds_state
from isthmus_bridge.values.columns import unpacked

from ..._base.interrupts import is_interactive
from ..._base.locks import reentrant_lock
from ..._session.future_internals import with_causes
from ..._session.threads.subtasks import current_attempt
from ...errors import ExecutorCrashed, LimitExceeded
from ...future import Future
from ...options import SwiftFunction, TaskOptions
from ..held_calls import HeldFuture
from ..submitter import Submitter
from ..task import TaskFunction
from ..ties.functions import find, resolved
from . import limits
from .element_errors import element_error
from .pace import Chunk, Pace
from .room import Room
from .sender import Sender
from .source import Source

_logger = logging.getLogger("isthmus")


class Feed:
    """Reads the iterables of a `map`, submits their elements, and returns the results as one list per chunk.

    The thread that takes results also submits further elements. If nobody takes results, because the iterator
    was dropped before it was used or because the client was shut down, `finish` submits the remaining
    elements.
    """

    def __init__(
        self,
        submitter: Submitter,
        function: Callable[..., Any] | SwiftFunction,
        iterables: tuple[Iterable[Any], ...],
        deadline: float | None,
        pace: Pace,
        options: TaskOptions,
        buffersize: int | None,
        chunked: bool,
        is_foreign: bool,
    ) -> None:
        self._engine = submitter.engine
        self.parent = current_attempt()
        self._chunked = chunked
        self._deadline = deadline
        self._buffersize = buffersize
        self._pace = pace
        self._room = Room(submitter)
        self._is_finite = pace.remaining is not None
        #: Held while a chunk is created or taken, but never during a wait.
        self._lock = reentrant_lock()
        #: All chunks whose results have not been taken, in order, and those that were running at the last
        #: check.
        self._pending: deque[Chunk] = deque()
        self._running: deque[Chunk] = deque()
        self._elements = 0
        self._error: BaseException | None = None
        self._closed = self._is_given_up = False
        #: Whether a result has ever been requested, and whether no result can be requested any more.
        self.is_read = self._is_detached = False
        self._columns = len(iterables)
        self._source: Source | None = Source(
            iter(iterables[0]) if len(iterables) == 1 else iter(zip(*iterables, strict=False))
        )
        self._sender = Sender(submitter, function, options, pace, chunked, is_foreign)
        submitter.engine.feeds.add(self)
        try:
            self._fill()
        except BaseException as error:
            self.stop(error)
            raise

    def __iter__(self) -> Iterator[list[Any]]:
        return self

    def __next__(self) -> list[Any]:
        """The results of the next chunk. Raises the exception of the next element if it failed."""
        self.is_read = True
        while True:
            with self._lock:
                self._fill()
                if not self._pending:
                    self.close()
                    error, self._error = self._error, None
                    if error is not None:
                        raise error
                    raise StopIteration
                first = self._pending[0].future
                if first.done():
                    values = self._take()
                    if values is not None:
                        return values
                    continue
            if not self._wait_for(first):
                words = with_causes("a result of map did not arrive in time", [first])
                self.close()
                raise FutureTimeoutError(words)

    def _wait_for(self, future: Future[Any]) -> bool:
        """Wait until the future is done or any message arrives. Returns false if the time is up."""
        link = self._engine.link
        remaining = None
        if self._deadline is not None and not self._is_detached:
            remaining = self._deadline - time.monotonic()
            if remaining <= 0:
                return False
        if self._engine.ledger.has_unfetched:
            remaining = self._room.tend(future.sequence, self._pending, remaining)
        self._engine.wait_for(_FutureOrMessage(future, link, link.messages), remaining)
        return True

    def _take(self) -> list[Any] | None:
        """The values of the first chunk; None if it had to be split and sent again."""
        chunk = self._pending[0]
        self._pace.finished(chunk)
        try:
            result = chunk.future.result()
        except (ExecutorCrashed, LimitExceeded) as error:
            self._pending.popleft()
            if chunk.length > 1 and self._chunked and self._split(chunk):
                return None
            self._fail(error)
            return []
        except BaseException as error:
            self._pending.popleft()
            self._fail(error)
            return []
        self._pending.popleft()
        if self._engine.ledger.has_unfetched and chunk in self._running:
            # Its future would keep the result in a store.
            self._running.remove(chunk)
        self._elements -= chunk.length
        self._pace.weigh(chunk)
        if not self._chunked:
            return [result]
        values, failure = result
        if failure is not None:
            self._fail(element_error(failure))
        # The values of a Swift function may be packed.
        return unpacked(values)  # type: ignore[no-any-return]

    def _fail(self, error: BaseException) -> None:
        """End the iteration with `error`, after the earlier results have been returned."""
        self._error = error
        self._exhausted()
        self._cancel()

    def _exhausted(self) -> None:
        """Read no further elements."""
        self._source = None
        self._engine.feeds.discard(self)

    def _fill(self, returns: bool = True) -> None:
        """Submit chunks while there is room.

        `returns` means that somebody is waiting for the next result. If it is ready, it must not be delayed.
        """
        begun = time.monotonic()
        while self._source is not None and self._has_room():
            source = self._source
            if (
                returns and self._pending and self._pending[0].future.done()
                and (source.is_slow or time.monotonic() - begun > limits.CHUNK_SECONDS)
            ):  # fmt: skip
                return
            length = self._pace.next_length()
            if self._buffersize is not None:
                length = min(length, self._buffersize - self._elements)
            elif not self._pace.fixed:
                room = limits.LOOKAHEAD_ELEMENTS_MAX - self._elements_ahead()
                if room < length and self._pending:
                    # Wait until a chunk of this size has been taken. Otherwise chunks would become smaller
                    # and smaller.
                    return
                length = min(length, room)
            try:
                source.read(length)
                if self._pace.fixed and len(source.drawn) < length and not source.has_ended:
                    continue
            except Exception as error:
                # Raise it after the earlier results. Other exceptions, such as KeyboardInterrupt, are raised
                # now.
                self._error = error
                self._exhausted()
            if self._closed or self._is_given_up:
                return
            self._submit(source.take())
            if source.has_ended:
                self._exhausted()

    def _submit(self, drawn: list[Any]) -> None:
        if drawn:
            columns = [drawn] if self._columns == 1 else list(map(list, zip(*drawn, strict=True)))
            for chunk in self._sender.send(columns):
                self._running.append(chunk)
                self._pending.append(chunk)
                self._pace.submitted(chunk)
                self._elements += chunk.length

    def _has_room(self) -> bool:
        """Whether another chunk may be sent. The cost is constant, however many chunks are pending."""
        running = self._running
        while running and running[0].future.done():
            self._pace.finished(running.popleft())
        # Rotate, so that a long-running chunk does not hide finished ones behind it.
        running.rotate(-1)
        if self._is_detached:
            while self._pending and self._pending[0].future.done():
                self._elements -= self._pending.popleft().length
        return self._pace.has_room(len(running), len(self._pending), self._elements_ahead(), self._buffersize)

    def _elements_ahead(self) -> int:
        """The number of elements that count as read ahead."""
        # After the shutdown, all results are kept, because they can be taken at any time.
        return 0 if self._engine.is_shut and not self._is_detached else self._elements

    def _split(self, chunk: Chunk) -> bool:
        try:
            for place, part in enumerate(self._sender.send_halves(chunk.columns)):
                self._running.append(part)
                self._pending.insert(place, part)
        except RuntimeError:
            # The client was shut down, so the chunk cannot be split: report its own error.
            return False
        return True

    def _cancel(self, running: bool = False) -> None:
        pending, self._pending = self._pending, deque()
        self._running.clear()
        for chunk in pending:
            if isinstance(chunk.future, HeldFuture):
                chunk.future.withdraw()
        if unfinished := [chunk.future.sequence for chunk in pending if not chunk.future.done()]:
            self._engine.cancelling.cancel_all(unfinished, running)

    def drop(self) -> None:
        """The iterator no longer exists. If it was never used, the remaining calls are still made."""
        if self._closed:
            return
        if self.is_read or self._buffersize is not None:
            self.close()
            return
        self._is_detached = True
        if self._source is None:
            self._sender.forget()
        else:
            self._engine.closing.feed([self])

    def finish(self) -> None:
        """Submit all remaining elements. Memory stays bounded if nobody takes the results."""
        if not self._may_finish():
            return
        try:
            while self._source is not None and not self._closed:
                with self._lock:
                    self._fill(returns=False)
                    first = self._running[0].future if self._running else None
                if first is not None:
                    self._wait_for(first)
        except BaseException as error:
            self._error = error
            if not isinstance(error, Exception):
                raise
        finally:
            self._exhausted()
            if self._closed:
                self._cancel()
            elif self._is_detached:
                self._sender.forget()
        if self._is_detached and self._error is not None and not self._is_given_up:
            _logger.error("a map whose results are not used has ended early", exc_info=self._error)

    def _may_finish(self) -> bool:
        """Whether to read the iterables to their ends: not if they may be endless and were already used."""
        if self._buffersize is None and (self._is_finite or not self.is_read):
            return True
        with self._lock:
            if self._source is not None:
                self._submit(self._source.take())
                words = "with buffersize" if self._buffersize else "over an iterable without a length"
                self._error = RuntimeError(
                    f"the client was shut down while a map {words} was being read, so only the elements that "
                    "were read ahead have results. Take the results before the shutdown"
                )
                self._exhausted()
        return False

    def give_up(self) -> None:
        """Stop reading. The remaining results can still be taken; after them, `CancelledError` is raised."""
        if self._source is not None:
            self._error = CancelledError()
            self._is_given_up = True
        self._exhausted()

    def forked(self) -> None:
        """Reset the lock in a forked child, where the thread that held it does not exist."""
        self._lock = reentrant_lock()

    def close(self, *, running: bool = False) -> None:
        """Cancel the chunks that were not taken; with `running`, even those that are running.

        This never waits. A thread that is currently reading an iterable notices it afterwards.
        """
        if self._closed:
            return
        self._closed = True
        self._exhausted()
        self._cancel(running)
        self._sender.forget()

    def stop(self, error: BaseException) -> None:
        """Cancel the map because of an exception in the thread that reads it; see `interrupts`."""
        waited = [chunk.future.sequence for chunk in self._pending]
        is_interrupt = isinstance(error, KeyboardInterrupt)
        self.close(running=is_interrupt and is_interactive())
        if is_interrupt:
            self._engine.cancel_interrupted(waited)


class _IteratorGuard:
    """Referenced by the iterator of a `map`, to detect when the iterator no longer exists."""

    def __init__(self, feed: Feed, view: object) -> None:
        self.feed = feed
        # Keep a reference to the client, since it is in use.
        self.view = view

    def __del__(self) -> None:
        # This can run at any time, under any lock, so leave the work to the client's own thread.
        feed: Feed | None = getattr(self, "feed", None)
        # The object may be incomplete after an interrupt.
        if feed is not None and not feed._closed:
            feed._engine.later(feed.drop)


class _FutureOrMessage:
    """Done when the future is done or any message has arrived."""

    __slots__ = ("_future", "_link", "_seen")

    def __init__(self, future: Future[Any], link: Any, seen: int) -> None:
        self._future = future
        self._link = link
        self._seen = seen

    def done(self) -> bool:
        return self._future.done() or self._link.messages != self._seen


def map_chunks(
    view: object,
    submitter: Submitter,
    options: TaskOptions,
    slots: int | None,
    function: Callable[..., Any] | SwiftFunction,
    iterables: tuple[Iterable[Any], ...],
    timeout: float | None,
    chunksize: int | None,
    buffersize: int | None = None,
) -> Iterator[Any]:
    """See `Client.map`. The iterator keeps a reference to `view`, so that the client stays open."""
    deadline = None if timeout is None else time.monotonic() + timeout
    is_foreign = find(function) is not None
    function, options = resolved(submitter.engine, function, options)
    if isinstance(function, TaskFunction):
        options = function.merged_options(options)
        function = function.importable()
    for name, value in (("chunksize", chunksize), ("buffersize", buffersize)):
        if value is not None and not hasattr(value, "__index__"):
            raise TypeError(f"{name} is a whole number, not {value!r}")
        if value is not None and value < 1:
            raise ValueError(f"{name} must be >= 1")
    # These options apply to single calls, so each call becomes a task of its own.
    single = options.idempotent is False or options.is_concurrent or getattr(function, "never_chunked", False)
    single = single or options.retries is not None or options.result is not None or is_foreign
    single = single or (options.timeout is not None and chunksize is None) or options.drives is not None
    # The calls of a cached chunk report through one object, which copies would not share.
    single = single or (bool(options.cache) and holds_state(function))
    if options.timeout is not None and not single:
        options = replace(options, timeout=options.timeout * (chunksize or 1))
    remaining = min((_length(iterable) for iterable in iterables), default=0)
    known = None if remaining == _UNKNOWN else remaining
    pace = Pace(1 if single else chunksize, known, slots, options.concurrency or 1)
    feed = Feed(
        submitter, function, iterables, deadline, pace, options, buffersize,
        chunked=not single, is_foreign=is_foreign,
    )  # fmt: skip
    return _elements(_IteratorGuard(feed, view))


_UNKNOWN: Final = 2**62


def _length(iterable: Iterable[Any]) -> int:
    return operator.length_hint(iterable, _UNKNOWN)


def _elements(holder: _IteratorGuard) -> Iterator[Any]:
    feed = holder.feed
    try:
        for values in feed:
            if len(values) > limits.CHUNK_RESULTS_FREED_SINGLY_MAX and not feed._pace.fixed:
                yield from values
                values.clear()
                continue
            # Remove each value before it is returned, so that no reference to a value dropped by the user
            # remains.
            values.reverse()
            while values:
                yield values.pop()
    except KeyboardInterrupt as error:
        # This iterator cannot be used any more.
        feed.stop(error)
        raise
    finally:
        feed.close()
