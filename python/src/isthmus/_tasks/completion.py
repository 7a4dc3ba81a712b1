"""Waiting for several futures, with handling of interrupts in notebooks and prompts."""

from __future__ import annotations

import concurrent.futures
import copy
import time
from collections.abc import Callable, Iterable, Iterator, KeysView, ValuesView
from contextlib import closing
from typing import Any

from .._base import limits
from .._base.durations import Duration, in_seconds
from .._base.interrupts import is_interactive
from .._base.threaded import stop_of_thread
from .._session.future_internals import cancel_interrupted, with_causes
from ..future import read_answer
from .endings import Endings, HasEnding
from .ties.collections import futures_of

#: Polars installs a handler for Ctrl-C after which the system resumes a wait, unless that has a timeout.
_FOR_EVER_SECONDS = 1e9


def wait(
    fs: Iterable[Any], timeout: Duration | None = None, return_when: str = concurrent.futures.ALL_COMPLETED
) -> Any:
    """Wait for futures and jobs; see `concurrent.futures.wait`.

    A persisted Dask collection stands for its parts.
    If interrupted in a notebook or at a prompt, it cancels the unfinished futures; see `Future.result`.
    """
    with closing(Endings(futures_of(fs))) as endings:
        endings.catch_up()
        return with_jobs(endings, _wait(set(endings.futures), timeout, return_when))


def with_jobs(endings: Endings, waited: Any) -> Any:
    """The result of a wait for `endings.futures`, with the jobs back in their places."""
    for job, ending in endings.of_jobs.items():
        group = waited.done if ending in waited.done else waited.not_done
        group.remove(ending)
        group.add(ending.job() if group is waited.done else job)
    return waited


def _wait(futures: set[Any], timeout: Duration | None, return_when: str) -> Any:
    timeout = _FOR_EVER_SECONDS if timeout is None else in_seconds(timeout)
    stop, moment = stop_of_thread.get(), limits.FOLLOW_SECONDS
    # For a coroutine, as in `gang_async`, look from time to time whether it was cancelled.
    while stop is not None and timeout > moment:
        stop.raise_if_cancelled()
        began = time.monotonic()
        waited = concurrent.futures.wait(futures, moment, return_when)
        passed = time.monotonic() - began
        if passed < moment or not waited.not_done:
            return waited
        timeout -= passed
    try:
        if (
            len(futures) <= limits.WAIT_READS_FUTURES_MAX
            and return_when != concurrent.futures.FIRST_COMPLETED
        ):
            timeout -= _read_answers(futures, min(timeout, limits.WAIT_READS_SECONDS))
        return concurrent.futures.wait(futures, timeout, return_when)
    except KeyboardInterrupt:
        cancel_interrupted(futures)
        raise


def _read_answers(futures: Iterable[Any], seconds: float) -> float:
    """Spare direct calls the way through the background thread. Returns how long that took."""
    began, passed = time.monotonic(), 0.0
    for future in futures:
        if passed >= seconds:
            break
        read_answer(future, seconds - passed)
        passed = time.monotonic() - began
    return passed


def as_completed(fs: Iterable[Any], timeout: Duration | None = None) -> Iterator[Any]:
    """Yield futures and jobs, of any clients, as they complete; see `concurrent.futures.as_completed`.

    If interrupted in a notebook or at a prompt, it cancels the unfinished futures; see `Future.result`.
    """
    with closing(Endings(fs)) as endings:
        endings.catch_up()
        yield from map(endings.given, _as_completed(endings.futures, timeout))


def _as_completed(pending: dict[Any, None], timeout: Duration | None) -> Iterator[Any]:
    timeout = _FOR_EVER_SECONDS if timeout is None else in_seconds(timeout)
    results = concurrent.futures.as_completed(pending.copy(), timeout)
    while True:
        try:
            future = next(results)
        except StopIteration:
            return
        except concurrent.futures.TimeoutError as error:
            raise concurrent.futures.TimeoutError(with_causes(str(error), pending)) from None
        except KeyboardInterrupt:
            if is_interactive():
                cancel_interrupted(pending)
            raise
        del pending[future]
        yield future
        del future


def gather(futures: Any, timeout: Duration | None) -> Any:
    """See `Client.gather`."""
    timeout = in_seconds(timeout)
    deadline = None if timeout is None else time.monotonic() + timeout
    nested = list(futures) if isinstance(futures, Iterator | KeysView | ValuesView) else futures
    found: list[Any] = []
    replaced(nested, found.append)
    with closing(Endings(found)) as endings:
        endings.catch_up()
        done, unfinished = _wait(set(endings.futures), timeout, concurrent.futures.FIRST_EXCEPTION)

    def value(future: Any) -> Any:
        if isinstance(future, HasEnding):
            # The cluster may have dropped the job while the others ran.
            return endings.of_jobs[future].value()
        # A large value is only fetched now.
        return future.result(None if deadline is None else max(0, deadline - time.monotonic()))

    if unfinished:
        for one in found:
            future: Any = endings.of_jobs.get(one, one)
            if future in done and (future.cancelled() or future.exception() is not None):
                value(one)
        words = f"{len(unfinished)} of {len(done) + len(unfinished)} tasks have not ended after {timeout} s"
        raise concurrent.futures.TimeoutError(with_causes(words, unfinished))
    return replaced(nested, value)


def replaced(nested: Any, replace: Callable[[Any], Any]) -> Any:
    """A copy of nested containers in which each future and each job is replaced."""
    if isinstance(nested, (concurrent.futures.Future, HasEnding)):
        return replace(nested)
    if isinstance(nested, dict):
        # A copy keeps the class, and the factory of a `defaultdict`.
        mapping = copy.copy(nested)
        for key, item in nested.items():
            mapping[key] = replaced(item, replace)
        return mapping
    if type(nested) in {list, tuple, set, frozenset}:
        return type(nested)(replaced(item, replace) for item in nested)
    if isinstance(nested, tuple) and hasattr(nested, "_fields"):
        return type(nested)(*(replaced(item, replace) for item in nested))
    return nested
