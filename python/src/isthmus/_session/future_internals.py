"""What the client does with a future: it waits for the outcome, decodes it once, and releases it.

`future.Future` adds the methods that programs call.
"""

from __future__ import annotations

import pickle
import time
from collections.abc import Iterable
from concurrent.futures import TimeoutError as FutureTimeoutError
from itertools import islice
from typing import Any, TypeVar

from .._base.limits import INLINE_BYTES_MAX, REPLAY_FREE_BYTES_MAX, TIMEOUT_CAUSE_FUTURES_MAX
from .._protocol import wire
from .._values import outcomes
from .._values.pickling.kept import Input
from .awaiting import blocked_on
from .future_owner import Awaited, Owner
from .task_table import (
    EXCEPTION,
    NOTHING,
    PICKLED,
    RAW,
    UNFETCHED,
    VALUE,
    Entry,
    has_failed,
    lacks_value,
    outcome_lock,
)

T = TypeVar("T")

_loads = pickle.loads


class FutureInternals(Entry[T]):
    """An entry that knows its client."""

    __slots__ = ("_kept", "_limits", "_lost", "_owner")

    _owner: Owner
    #: The options `timeout` and `deadline`, for error messages. Only set if the task has one of them.
    _limits: outcomes.Limits
    #: Objects that must exist until the task has ended, or None. Reading an unset slot would be slow.
    _kept: Any
    #: A `LostValue`. Only set if the task ended with a value, and fetching it gave `ValueLost`.
    _lost: Any

    @property
    def task_id(self) -> str:
        """The id of the task, as used by `isthmus tasks`, `explain` and `output`."""
        return f"{self._owner.session_id:016x}-{self.sequence}"

    def __del__(self) -> None:
        # This may run in any thread, at any time, under any lock. Only append and signal.
        try:
            sequence = self.sequence
        except AttributeError:
            # The object is incomplete, because its creation was interrupted.
            return
        if sequence:
            owner = self._owner
            owner.released.append(sequence)
            if self._size >= INLINE_BYTES_MAX and self._stage != NOTHING:
                owner.ledger.releases_large = True
                owner.wake()
            kept = owner.ledger.kept
            if sequence in kept.inputs:
                # Only the unfinished and the failed calls that take this value still refer to `source`.
                source, stage = kept.inputs.pop(sequence), self._stage
                size = len(self._data) if stage == PICKLED else self._size
                if size < INLINE_BYTES_MAX and (stage == PICKLED or (stage == RAW and not has_failed(self))):
                    is_free = size <= REPLAY_FREE_BYTES_MAX
                    source.left = self._data if is_free else kept.budget.charge(self._data, size)

    def _shown_id(self) -> str:
        return self.task_id

    def _obstacles(self) -> list[str]:
        """What the client knows to keep this call itself from running."""
        return []

    def _inputs(self) -> Iterable[Any]:
        """The futures among the arguments of an unfinished call, as far as they are known."""
        kept = self._data if self._stage == NOTHING else None
        return [source() for source in kept if type(source) is Input] if type(kept) is tuple else ()

    def _comes_back(self, head: wire.OutcomeHead) -> bool:  # noqa: ARG002
        return False

    def _arrive(self, timeout: float | None) -> None:
        """Wait for the outcome and its value."""
        owner = self._owner
        deadline = None if timeout is None else time.monotonic() + timeout
        if owner.ledger.has_unfetched:
            owner.fetch(self)
        if self._stage == NOTHING:
            self._wait(timeout)
        if self._stage != UNFETCHED:
            return
        owner.fetch(self)
        remaining = None if deadline is None else max(0.0, deadline - time.monotonic())
        if not self._waited_for(Arrival(self), remaining):
            raise FutureTimeoutError(
                f"the value of task {self.task_id} did not come within {timeout} seconds"
            )

    def _waited_for(self, awaited: Awaited, timeout: float | None) -> bool:
        blocked_on.append(id(self))
        try:
            return self._owner.wait_for(awaited, timeout)
        except KeyboardInterrupt:
            self._owner.cancel_interrupted([self.sequence])
            raise
        finally:
            blocked_on.remove(id(self))

    def _wait(self, timeout: float | None) -> None:
        if not self._waited_for(self, timeout):
            words = f"task {self._shown_id()} did not end within {timeout} seconds"
            raise FutureTimeoutError(with_causes(words, [self]))

    def _load(self) -> int:
        """Convert the received data to a value or an exception, once."""
        data = self._data
        details: Any = None
        value: Any = None
        error: BaseException | None = None
        if self._stage == PICKLED:
            try:
                value = _loads(data)
            except KeyboardInterrupt:
                raise
            except BaseException as failure:
                error = outcomes.unreadable(failure)
        else:
            details, parts = outcomes.decode(data)
            value, error = outcomes.result_of(details, parts, self.task_id, getattr(self, "_limits", None))
        if error is not None:
            outcomes.add_versions(error, self._owner, self._outcome_head())
        elif details is None and type(self._kept) is outcomes.OnHit:
            self._kept.report(self._head, data)
        with outcome_lock:
            # Another thread may have been faster. All callers must get the same object.
            if self._stage == PICKLED or self._stage == RAW:
                self._data = value if error is None else error
                if details is not None:
                    self._head = details
                self._stage = VALUE if error is None else EXCEPTION
            return self._stage

    def _outcome_head(self) -> wire.OutcomeHead | None:
        if self._stage == NOTHING or not self.sequence:
            return None
        head = self._head
        if head is None:
            return None
        if isinstance(head, outcomes.Details):
            return head.head
        body = head.body if isinstance(head, outcomes.RawOutcome) else head
        return wire.decode_outcome_head(body, 0)[0]


class Arrival:
    """Waits for the value of a future. The future may be done before its value arrives."""

    __slots__ = ("future",)

    def __init__(self, future: FutureInternals[Any]) -> None:
        self.future = future

    def done(self) -> bool:
        """Whether the value or an exception has arrived."""
        return not lacks_value(self.future)


def with_causes(words: str, futures: Iterable[Any]) -> str:
    """The message of a timeout, with what is known to hold up these futures or those that they take."""
    found = list(islice(futures, TIMEOUT_CAUSE_FUTURES_MAX))
    causes: dict[str, None] = {}
    for future in found:
        if isinstance(future, FutureInternals) and future._stage == NOTHING:
            causes |= dict.fromkeys(future._obstacles())
            found += islice(future._inputs(), TIMEOUT_CAUSE_FUTURES_MAX - len(found))
    return "; ".join([words, *causes])


def comes_back(future: FutureInternals[Any], head: wire.OutcomeHead) -> bool:
    """A task has ended without a value. Returns true if its future has gone back to its pool instead."""
    return future._comes_back(head)


def shown_id(future: FutureInternals[Any]) -> str:
    """The id of the task for a message. Unlike `task_id`, it never waits for a call to become a task."""
    return future._shown_id()


def is_passed_on(future: FutureInternals[Any]) -> bool:
    """Whether the value was passed to another task."""
    return future.sequence in future._owner.ledger.kept.inputs


def fetch_value(future: FutureInternals[Any]) -> None:
    """Wait until the value or an exception has arrived, without decoding it."""
    future._arrive(None)


def set_limits(future: FutureInternals[Any], limits: outcomes.Limits | None) -> None:
    """Store the time limits of the task in its future, for error messages."""
    if limits is not None:
        future._limits = limits


def set_lost(future: FutureInternals[Any], lost: Any) -> None:
    """Let `result` ask for a lost value again."""
    future._lost = lost


def keep(future: FutureInternals[Any], kept: Any) -> None:
    """Keep an object at least until the task has ended."""
    future._kept = kept


def release(future: FutureInternals[Any]) -> None:
    """Let the cluster free a value that has arrived. The future must not be passed to a task afterwards."""
    if future.sequence:
        owner = future._owner
        owner.released.append(future.sequence)
        owner.ledger.releases_large = True
        owner.wake()


def cancel_interrupted(futures: Iterable[Any]) -> None:
    """A wait for these futures was interrupted. Futures of other executors are ignored."""
    by_owner: dict[Owner, list[int]] = {}
    for future in futures:
        if isinstance(future, FutureInternals):
            by_owner.setdefault(future._owner, []).append(future.sequence)
    for owner, sequences in by_owner.items():
        owner.cancel_interrupted(sequences)
