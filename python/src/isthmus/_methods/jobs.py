"""Methods of `Client` for jobs. Their modules are imported on first use."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from .._owner import Owner

if TYPE_CHECKING:
    from datetime import datetime, timedelta

    from typing_extensions import Unpack

    from .._services.enqueued import Job, JobStatus, State
    from .._services.enqueuing import Rate
    from ..options import Options


def enqueue(
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    rate: Rate | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Let the cluster run `fn(*args, **kwargs)`, also after this client has ended.

    Returns when the cluster has the job. `fn` may be `swift(name)` or a command. The options are those of
    `options`, except `cache` and `deadline`.

    Args:
        delay: it starts no earlier than after so many seconds.
        at: it starts no earlier than at this time, which must have a time zone.
        key: while a job with this key is unfinished, that one is returned, and nothing is enqueued.
        rate: limits the starts of all jobs that name this rate.
        keep: for how many seconds its status and result stay after its end. Default: an hour.
    """
    from .._services import enqueuing, steps

    call, rules = (args, dict(kwargs or {})), enqueuing.rules_of(delay, at, key, rate, keep)
    return steps.run(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


async def enqueue_async(
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    rate: Rate | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Like `enqueue`, without blocking the event loop. If this is cancelled, the job may exist."""
    from .._services import enqueuing, steps

    call, rules = (args, dict(kwargs or {})), enqueuing.rules_of(delay, at, key, rate, keep)
    return await steps.run_async(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


def job(self: Owner, job_id: str, /) -> Job[Any]:
    """The job with this id, which any client may have enqueued. This does not ask the scheduler."""
    from .._services.enqueued import Job

    return Job(self, job_id)


def jobs(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """The jobs that were enqueued last, the latest first. `limit` is at most 1,000."""
    from .._services import enqueued, steps

    return steps.run(enqueued.listed(self, state, limit))


async def jobs_async(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """Like `jobs`, without blocking the event loop."""
    from .._services import enqueued, steps

    return await steps.run_async(enqueued.listed(self, state, limit))
