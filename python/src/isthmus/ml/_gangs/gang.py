"""Runs a gang until it has its results or no restart left."""

from __future__ import annotations

import inspect
import itertools
import logging
import math
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from isthmus import Future

from .._crews import LOSSES, check_count
from . import limits
from .attempt import Attempt, Checkpoints
from .gathering import Gathering

if TYPE_CHECKING:
    from isthmus import Client

#: The options of a view, besides those of its demand: for the actors, and for the call of the function.
_OF_ACTORS: Final = ("spread", "kind", "priority", "grace")
_OF_RUNS: Final = ("timeout", "name", "result")

_log: Final = logging.getLogger("isthmus")


class Gang:
    """A checked request; see `Client.gang`."""

    def __init__(
        self,
        client: Client,
        demand: Mapping[str, Any],
        options: Mapping[str, Any],
        size: int,
        restarts: float,
        start_timeout: float | None,
    ) -> None:
        check_count("size", size, 1, limits.RANKS_MAX)
        if restarts != math.inf:
            check_count("restarts", restarts, 0)
        if start_timeout is not None and not start_timeout > 0:
            raise ValueError(f"start_timeout is more than 0 seconds, not {start_timeout!r}")
        for name, value in options.items():
            if name not in _OF_ACTORS + _OF_RUNS and (name, value) not in (
                ("backend", "native"),
                ("cache", False),
            ):
                raise ValueError(
                    f"the option {name} does not apply to a gang: its ranks run on native workers, "
                    "and again only together, as often as restarts=N allows"
                )
        self._client, self._size, self._restarts, self._start_timeout = client, size, restarts, start_timeout
        self._demand = demand
        of_actors = {"grace": limits.GRACE_SECONDS, **demand}
        self._view = client.options(
            **of_actors | {name: options[name] for name in options if name in _OF_ACTORS}
        )
        self._of_runs = {name: options[name] for name in options if name in _OF_RUNS}
        self._checkpoints = Checkpoints()

    def run(self, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Any]:
        """The results by rank."""
        _check_call(function, args, kwargs)
        # Futures among the arguments get their slots first, and are never computed again behind the ranks.
        once = self._client.options(idempotent=False)
        job = [once.put_argument(function), once.put_argument((args, kwargs))]
        for part in job:
            if isinstance(part, Future) and (unusable := part.exception()) is not None:
                raise unusable
        options = {"name": getattr(function, "__name__", "gang")} | self._of_runs
        for number in itertools.count(1):
            attempt, is_last = self._start(job, number), number > self._restarts
            try:
                results = attempt.run(options)
                if results is not None:
                    return results
                if is_last:
                    attempt.await_cause()
            finally:
                attempt.stop()
            index, error = attempt.cause()
            if is_last:
                break
            _log.warning(
                "the gang %s restarts, because rank %d has failed: %r", options["name"], index, error
            )
        notes = [f"in rank {index} of {self._size}, attempt {number}"]
        notes += [
            f"rank {one} has failed too: {its!r}" for one, its in attempt.failures.items() if one != index
        ]
        if isinstance(error, LOSSES):
            notes.append("its process or worker was lost; gang(..., restarts=N) starts all ranks again")
        elif returned := attempt.returned():
            notes.append(
                f"rank {returned[0]} had already returned. If this one was waiting for it, give all ranks "
                "the same number of steps"
            )
        # This is `add_note`, which Python 3.10 lacks.
        vars(error).setdefault("__notes__", []).extend(notes)
        raise error

    def _start(self, job: list[Any], number: int) -> Attempt:
        false_starts = 0
        while True:
            attempt = None
            try:
                gathering = Gathering(self._client, self._view, self._demand, self._size, self._start_timeout)
                attempt = Attempt(self._client, gathering.gather(), self._checkpoints)
                attempt.prepare(job, number)
            except BaseException as error:
                if attempt is not None:
                    attempt.stop()
                false_starts += 1
                if not isinstance(error, LOSSES) or false_starts > limits.FALSE_STARTS_MAX:
                    raise
            else:
                return attempt


def _check_call(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """A call that cannot work should not wait for slots first."""
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"the function of a gang returns its result, but {function!r} is a generator")
    try:
        signature = inspect.signature(function, follow_wrapped=False)
    except (TypeError, ValueError):
        return
    try:
        signature.bind(None, *args, **kwargs)
    except TypeError as error:
        raise TypeError(
            f"a gang calls {function!r} with its rank, and then with the other arguments: {error}. The "
            "keywords size, restarts and start_timeout are not passed on"
        ) from None
