"""Futures that exist before their tasks do.

The scheduler knows a dependency only as the number of an earlier task. A call in a pool with `serving` has no
such number until it has ended, because it may be repeated as another task or share one with a batch. Among
the dependencies of a call, a `Placeholder` then stands for it, and that call waits in this process: in its
pool, or in `held_calls`. So its own future is provisional too, and no submitter has to wait.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from functools import cached_property
from typing import Any, TypeVar

from .._session.threads.engine import Engine
from ..errors import ClusterError, DependencyFailed, IsthmusError
from ..future import Future

T = TypeVar("T")


class Placeholder(int):
    """A negative number in the place of a sequence number. Those of one future are equal."""

    future: ProvisionalFuture[Any]


class ProvisionalFuture(Future[T]):
    """A future that may lack the task on which other tasks can depend."""

    __slots__ = ()

    _owner: Engine

    def is_final(self) -> bool:
        """Whether `final_sequence` can be asked."""
        return self.done()

    def final_sequence(self) -> int:
        """The number of the task that has its outcome, or 0 if it was cancelled.

        If it has failed without a task, this raises the error of the calls that depend on it.
        """
        if self.sequence or self.cancelled():
            return Future.sequence_in(self, self._owner)
        raise passed_on(self._data)

    def _placeholder(self) -> Placeholder:
        placeholder = Placeholder(-id(self))
        placeholder.future = self
        return placeholder

    @cached_property
    def _token(self) -> str:
        return os.urandom(16).hex()

    def __dask_tokenize__(self) -> tuple[str, str]:
        """See `Future`. The token must not change when the task is made."""
        return "isthmus.Future", self._token


def passed_on(error: BaseException) -> BaseException:
    """The error of a call whose dependency has failed with this one, as the scheduler would report it."""
    if not isinstance(error, IsthmusError) or isinstance(error, (ClusterError, DependencyFailed)):
        return error
    failure = DependencyFailed(f"a future among its arguments has failed: {error}")
    failure.__cause__ = error
    return failure


def provisional_inputs(dependencies: Iterable[int]) -> list[ProvisionalFuture[Any]]:
    """The futures for which placeholders stand."""
    return [number.future for number in dependencies if isinstance(number, Placeholder)]


def other_inputs(engine: Engine, dependencies: Iterable[int]) -> list[Future[Any]]:
    """The futures with these sequence numbers. They must exist until the task that takes them does."""
    sources = map(engine.ledger.kept.inputs.get, dependencies)
    return [future for source in sources if source and (future := source()) is not None]


def final_sequences(dependencies: Iterable[int]) -> list[int]:
    """Replace the placeholders, whose futures must be final. Raises like `final_sequence`."""
    return [
        number.future.final_sequence() if isinstance(number, Placeholder) else number
        for number in dependencies
    ]
