"""Spreads calls over equal actors: each goes to the one with the fewest unfinished calls."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import TimeoutError as FutureTimeoutError
from typing import Any

from .._base.durations import Duration
from .._engine.waiting import Condition
from .._owner import engine_of
from .._services.handle import check_integer
from .._services.steps import checked_timeout
from ..future import Future
from . import limits
from .target import Target


class Spreader:
    """Knows the unfinished calls that it has given to each actor."""

    def __init__(self, targets: Sequence[Target], concurrency: int) -> None:
        self.targets = targets
        self._concurrency = concurrency
        self._open: list[deque[Future[Any]]] = [deque() for _ in targets]
        self._turn = 0

    def submit(self, method: str, args: Sequence[Any], kwargs: dict[str, Any]) -> Future[Any]:
        """Call the method of the least busy actor."""
        return self._submit_to(self._least_busy(), method, args, kwargs)

    def _submit_to(self, place: int, method: str, args: Sequence[Any], kwargs: dict[str, Any]) -> Future[Any]:
        target, self._turn = self.targets[place], place + 1
        future: Future[Any] = target.view(method).submit(target.function, method, *args, **kwargs)
        self._open[place].append(future)
        return future

    def _least_busy(self) -> int:
        """Among equally busy ones, they take turns. One that has ended gets a call only if all have."""
        count = len(self._open)
        best, fewest = 0, -1
        for step in range(count):
            place = (self._turn + step) % count
            if self.targets[place].has_ended:
                continue
            busy = _unfinished(self._open[place])
            if not busy:
                return place
            if fewest < 0 or busy < fewest:
                best, fewest = place, busy
        return best

    def map(
        self,
        method: str,
        iterables: tuple[Iterable[Any], ...],
        timeout: Duration | None,
        buffersize: int | None,
    ) -> Iterator[Any]:
        """See `ActorPool.map`."""
        if not iterables:
            raise TypeError("map needs at least one iterable")
        if buffersize is not None:
            check_integer("buffersize", buffersize, 1)
        seconds = checked_timeout(timeout)
        deadline = None if seconds is None else time.monotonic() + seconds
        ahead = len(self.targets) * max(limits.POOL_AHEAD_CALLS_MAX, 2 * self._concurrency)
        return self._results(method, zip(*iterables, strict=False), deadline, buffersize or ahead)

    def _results(
        self, method: str, rows: Iterator[tuple[Any, ...]], deadline: float | None, ahead: int
    ) -> Iterator[Any]:
        pending: deque[Future[Any]] = deque()
        least = depth = 2 * self._concurrency
        has_rows, failure = True, None
        try:
            while True:
                began = time.monotonic()
                while has_rows and len(pending) < ahead and self._has_room(depth):
                    try:
                        pending.append(self._submit_to(self._least_busy(), method, next(rows), {}))
                    except Exception as error:
                        # It is raised after the earlier results.
                        has_rows, failure = False, None if isinstance(error, StopIteration) else error
                    # A slow iterable must not hold back a result.
                    if time.monotonic() - began > limits.POOL_AHEAD_SECONDS and pending and pending[0].done():
                        break
                if pending and pending[0].done():
                    depth = max(least, _depth_after(pending[0]))
                    while pending and pending[0].done():
                        yield pending.popleft().result(_left(deadline))
                elif pending or has_rows:
                    self._wait(pending, depth if has_rows and len(pending) < ahead else 0, deadline)
                elif failure is not None:
                    raise failure
                else:
                    return
        finally:
            for future in pending:
                future.cancel()

    def _has_room(self, depth: int) -> bool:
        return _unfinished(self._open[self._least_busy()]) < depth

    def _wait(self, pending: deque[Future[Any]], depth: int, deadline: float | None) -> None:
        """Wait for the next result, or until an actor has fewer calls than `depth`."""
        over = Condition(lambda: (bool(pending) and pending[0].done()) or self._has_room(depth))
        if not engine_of(self.targets[0].client()).wait_for(over, _left(deadline)):
            raise FutureTimeoutError("a result of map did not arrive in time")


def _unfinished(calls: deque[Future[Any]]) -> int:
    """Forget the oldest calls that have ended, and count the others. Several threads may do this at once."""
    try:
        while calls and calls[0].done():
            calls.popleft()
        # Concurrent calls end in any order, so a long one must not hide those behind it.
        if len(calls) > 1 and calls[1].done():
            calls.rotate(-1)
    except IndexError:
        return 0
    return len(calls)


def _depth_after(ended: Future[Any]) -> int:
    """How many calls like this one an actor should have in advance."""
    outcome = ended.outcome
    if outcome is None:
        return 0
    return min(int(limits.POOL_AHEAD_SECONDS / max(outcome.ran, 1e-6)), limits.POOL_AHEAD_CALLS_MAX)


def _left(deadline: float | None) -> float | None:
    return None if deadline is None else max(0.0, deadline - time.monotonic())
