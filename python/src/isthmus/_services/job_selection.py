"""Finds many jobs, and retries, cancels, deletes, updates or pauses them."""

from __future__ import annotations

import builtins
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from .._base.threaded import awaitable
from .._tasks.owner import Owner
from . import job_definitions, jobs
from .enqueued import EPOCH, JobStatus, check_listing, status_of
from .handle import calls_of, check_name, microseconds
from .job_calls import JobChanges, change, request
from .operations import run

_PAGE = 1_000
#: The newest jobs among whose steps an update without effect looks for its function.
_SEARCHED_JOBS = 10
#: A larger number is most likely a timestamp, with which all jobs would be selected.
_SINCE_SECONDS_MAX = 10 * 366 * 86_400


class JobSelection:
    """The jobs that pass a filter, from `Client.find_jobs`. Iterating gives their statuses, newest first.

    Each method looks at the jobs of that moment, and works through them in steps between which the scheduler
    serves others.
    """

    def __init__(
        self,
        client: Owner,
        state: str | None,
        function: Callable[..., Any] | str | None,
        since: float | timedelta | datetime | None,
        error: str | None,
        key: str | None = None,
    ) -> None:
        check_listing(state, 1)
        if callable(function):
            function = job_definitions.path_of(function)
        if function is not None:
            check_name("a function", function)
        if error is not None and not isinstance(error, str):
            raise TypeError(f"error is a text that the jobs' errors contain, not {error!r}")
        if key is not None:
            check_name("a job's key", key)
        given: dict[str, Any] = {"state": state, "function": function, "error": error, "key": key}
        if isinstance(since, datetime):
            if since.utcoffset() is None:
                raise ValueError(f"since has no time zone: give {since} a tzinfo, or call its astimezone()")
            given["since"] = (since - EPOCH) // timedelta(microseconds=1)
        elif since is not None:
            given["within_us"] = microseconds("since", since)
            if given["within_us"] > _SINCE_SECONDS_MAX * 10**6:
                raise ValueError(f"since is a duration of at most ten years, or a datetime, not {since!r}")
        self._client, self._filter = client, {name: one for name, one in given.items() if one is not None}

    def __iter__(self) -> Iterator[JobStatus]:
        last = None
        while len(page := self.list(_PAGE, after=last)) == _PAGE:
            yield from page
            last = page[-1]
        yield from page

    def __bool__(self) -> bool:
        return bool(self.list(1))

    def __repr__(self) -> str:
        return f"<JobSelection {self._filter}>"

    def list(self, limit: int = 100, *, after: JobStatus | None = None) -> builtins.list[JobStatus]:
        """A page of at most 1,000 jobs, newest first. A page with fewer than `limit` is the last one.

        Args:
            after: the last job of the page before.
        """
        check_listing(None, limit)
        calls, before = calls_of(self._client), None if after is None else after.number
        found: builtins.list[JobStatus] = []
        while True:
            page = run(
                request(calls, "list_page", "", **self._filter, limit=limit - len(found), before=before)
            )
            found += map(status_of, page["jobs"])
            if (before := page["next"]) is None or len(found) == limit:
                return found

    def retry(self, *, force: bool = False, anew: bool = False) -> JobChanges:
        """Run the failed jobs again, with all their retries.

        Cancelled jobs are included only if the selection names that state. Jobs with `idempotent=False` that
        have begun are skipped, unless `force` is true. So are jobs that would run such a step again. For
        steps and `anew`, see `Job.retry`.
        """
        rules = {"force": force, "anew": anew}
        return run(change(self._client, "retry", None, {**self._filter, **rules}))

    def run_now(self) -> JobChanges:
        """Make the jobs due that wait for a delay, a retry or the end of a snooze.

        They still wait for their rate, their limit and the end of a pause.
        """
        return run(change(self._client, "run_now", None, self._filter))

    def cancel(self, *, running: bool = True, cleanup: bool = True) -> JobChanges:
        """Cancel the unfinished jobs. If `running` is false, those that have begun go on.

        For `cleanup`, see `Job.cancel`.
        """
        rules = {"running": running, "cleanup": cleanup}
        return run(change(self._client, "cancel_many", None, {**self._filter, **rules}))

    def delete(self) -> JobChanges:
        """Delete the finished jobs, with their arguments and results."""
        return run(change(self._client, "delete", None, self._filter))

    def update(self, fn: Callable[..., object], /) -> JobChanges:
        """Give failed and unfinished jobs this function, with the present files and `env` of this client.

        They keep their arguments and options, and a running job gets the function for its next attempt. If
        the selection names no function, it means this one.

        A job is skipped if it is of another language, would lose all its files, packages and variables, or
        has a class or function of a script among its arguments, which would keep its old code. So is one with
        another function name, command line or lambda, which `Job.update` can change.

        The functions of a job's steps come with that of the job, so pass the job's.
        """
        if isinstance(fn, partial):
            raise TypeError("partials of one function cannot be told apart: call update on each Job")
        changes = run(job_definitions.update(self._client, fn, None, self._filter))
        if not changes.changed and not changes.skipped:
            self._refuse_step(jobs.name_of(fn))
        return changes

    def _refuse_step(self, name: str) -> None:
        calls = calls_of(self._client)
        for job in self.list(_SEARCHED_JOBS):
            # The job may have been dropped meanwhile.
            page = run(request(calls, "steps", job.id, after=0)) or {"steps": []}
            if job.function != name and any(status_of(row).function == name for row in page["steps"]):
                raise ValueError(f"no job is changed: {name} is a step of {job.function}, so pass that one")

    def pause(self) -> bool:
        """Start no further attempt of the function's jobs, also of later ones, until `resume`.

        The selection must name a function, and nothing else. Returns False if they were paused already.
        """
        return self._of_function("pause")

    def resume(self) -> bool:
        """End a pause. Returns False if there was none."""
        return self._of_function("resume")

    def _of_function(self, verb: str) -> bool:
        if self._filter.keys() != {"function"}:
            raise ValueError(f"{verb}() concerns all jobs of a function: select by the function alone")
        return bool(run(request(calls_of(self._client), verb, self._filter["function"])))

    list_async = awaitable(list)  # noqa: A003 - it means the method
    retry_async = awaitable(retry)
    run_now_async = awaitable(run_now)
    cancel_async = awaitable(cancel)
    delete_async = awaitable(delete)
    update_async = awaitable(update)
    pause_async = awaitable(pause)
    resume_async = awaitable(resume)
