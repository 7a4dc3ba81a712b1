"""Jobs: single calls that belong to the cluster, and that any client finds by their ids."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from concurrent.futures import CancelledError
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Final, Generic, Literal, TypeAlias, TypeVar, get_args

from isthmus_bridge.values import envelopes

from .._base import current
from .._base.threaded import awaitable
from .._protocol import service_records as records
from .._protocol import wire
from .._tasks.endings import Ending, HasEnding
from .._tasks.owner import Owner
from .._tasks.running_task import get_task
from ..errors import ServiceError
from .call import Call, value_of
from .calls import Calls
from .handle import Handle, calls_of, check_integer
from .job_calls import SERVICE, JobChanges, change, kept_record, outcome_of, request, unknown
from .job_definitions import update
from .operations import Operation, checked_timeout, is_cancellation, run, run_async

T = TypeVar("T")
State: TypeAlias = Literal["scheduled", "retryable", "waiting", "running", "succeeded", "failed", "cancelled"]

EPOCH: Final = datetime(1970, 1, 1, tzinfo=timezone.utc)
#: The scheduler's `listedJobsMax` and `progressMessageBytesMax`.
_LISTED_MAX: Final = 1_000
_MESSAGE_BYTES_MAX: Final = 1_000
#: Tells `wait` that a job has failed or was cancelled. Its own error is decoded only when it is read.
_NO_VALUE: Final = Exception()


@dataclass(frozen=True)
class JobStatus:
    """The state of a job at one moment."""

    #: The id to pass to `Client.job`.
    id: str
    #: "scheduled" during its delay, a snooze or a sleep; "retryable" during the backoff after a failed
    #: attempt; "waiting" for its rate, its limit or a slot; "running", also while a step of it is
    #: unfinished; and finally "succeeded", "failed" or "cancelled".
    state: State
    #: The name of its function.
    function: str
    #: The `key` that was passed to `Client.enqueue`.
    key: str | None
    #: When the cluster accepted the job, in UTC.
    enqueued: datetime
    #: The earliest time at which its next attempt may start, in UTC.
    due: datetime
    #: When the job ended, in UTC; None until then.
    ended: datetime | None
    #: The id of the job's task, for `isthmus explain`. It has none between two attempts.
    task: str | None
    #: The number of the latest attempt; 0 before the first.
    attempt: int
    #: The amount of finished work in the latest attempt's last `report_progress`.
    done: int | None
    #: The total amount of work in that report.
    total: int | None
    #: The message of that report.
    message: str
    #: Why the job or its last attempt failed, why no worker can run it, or why its result was not kept.
    error: str | None
    #: Its place in listings: a job that is enqueued later has a higher number.
    number: int = field(default=0, compare=False)
    #: How often it has raised `Snooze`.
    snoozes: int = 0
    #: The name of its `Limit`.
    limit: str | None = None
    #: Whether it was cancelled, and still runs its cleanup steps.
    cancelling: bool = False


@dataclass(frozen=True)
class StepStatus:
    """The state of a job's step at one moment."""

    #: Its name in the job.
    name: str
    #: What `step_id` returns. `client.job(id).details()` has the errors of its attempts and its output.
    id: str
    #: As for a job. A sleep is "scheduled" until it is over.
    state: State
    #: The name of its function; None for a sleep.
    function: str | None
    #: When the job first asked for it, in UTC.
    started: datetime
    #: The end of a sleep, or the earliest time of the next attempt.
    due: datetime
    #: When it ended; None until then.
    ended: datetime | None
    #: The number of its latest attempt; 0 before the first.
    attempt: int
    #: Why it or its last attempt failed, or why no worker can run it.
    error: str | None


@dataclass(frozen=True)
class JobDetails:
    """How the attempts of a job have failed, and what the last one has written."""

    #: The number, the time in UTC and the error of each of the latest 50 failed attempts, oldest first.
    errors: list[tuple[int, datetime, str]]
    #: The standard output of the last attempt. Like the other texts, it is empty unless the job has failed.
    stdout: str
    #: Its standard error.
    stderr: str
    #: Its log records.
    log: str
    #: The traceback of its exception.
    traceback: str
    #: Its steps, in the order in which it has started them.
    steps: list[StepStatus] = field(default_factory=list)


def status_of(told: dict[str, Any]) -> JobStatus:
    known = {name: told[name] for name in JobStatus.__dataclass_fields__ if name in told}
    for name in ("enqueued", "due", "ended"):
        if known[name] is not None:
            known[name] = EPOCH + timedelta(microseconds=known[name])
    return JobStatus(**known)


class Job(Handle, HasEnding, Generic[T]):
    """The handle of an enqueued call, from `Client.enqueue` or `Client.job`.

    A job belongs to the cluster, so only `cancel` stops it. The methods raise `UnknownJob` if the job does
    not exist or has expired. The handle can be passed to a task.

    `Client.gather`, `wait`, `as_completed` and `progress` take jobs like futures. They never cancel a job.
    """

    _service = SERVICE
    #: True if `enqueue` created the job; False if an existing job was found by its key or id.
    is_new: bool = False

    @property
    def id(self) -> str:
        """The id with which any program can find the job through `Client.job`."""
        return self.name

    def status(self) -> JobStatus:
        """The job's current state and progress."""
        return status_of(run(self._about("status")))

    async def status_async(self) -> JobStatus:
        """Like `status`, without blocking the event loop."""
        return status_of(await run_async(self._about("status")))

    def cancel(self, *, running: bool = True, cleanup: bool = True) -> bool:
        """Cancel the job. Returns True if its function has not been called and never will be.

        A job that has begun is stopped, unless `running` is false. Clear a backlog with `running=False`,
        because each stopped job would let the next one start.

        A job with steps gets the cancellation from its wait, also if it sleeps, and has 60 seconds for the
        steps that it then starts, as in `finally`. With `cleanup=False`, no further step runs.
        """
        return bool(run(self._about("cancel", running=None if running else False, cleanup=cleanup)))

    async def cancel_async(self, *, running: bool = True, cleanup: bool = True) -> bool:
        """Like `cancel`, without blocking the event loop."""
        return bool(
            await run_async(self._about("cancel", running=None if running else False, cleanup=cleanup))
        )

    def result(self, timeout: float | timedelta | None = None) -> T:
        """Wait for the job to end, and return its value or raise its exception, as a future does.

        Raises `TimeoutError` after `timeout` seconds, which says what holds up the job, and the job goes on.
        Raises `ServiceError` if the outcome could not be kept, and `RuntimeError` in place of the job's
        `SystemExit`.
        """
        return run(self._result(timeout))

    async def result_async(self, timeout: float | timedelta | None = None) -> T:
        """Like `result`, without blocking the event loop. If this is cancelled, the job goes on."""
        return await run_async(self._result(timeout))

    def details(self) -> JobDetails:
        """The errors of the job's attempts, its steps, and its output if it has failed."""
        told = run(self._about("show"))
        errors = [
            (one["attempt"], EPOCH + timedelta(microseconds=one["time"]), one["error"])
            for one in told["errors"]
        ]
        steps = run(self._steps()) if told["steps"] else []
        return JobDetails(errors, told["stdout"], told["stderr"], told["log"], told["traceback"], steps)

    def arguments(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """The job's positional arguments and keywords. Raises `ServiceError` once it has succeeded."""
        call = self._answer("arguments", b"", {})
        self._found(call.result())
        for codec, data in records.decode_payloads(call.payloads):
            stored = pickle.loads(data) if codec == wire.PICKLE else envelopes.unpack_rest(data, origins=True)
            if codec != wire.PICKLE:
                stored = (stored["args"], stored["kwargs"]) if isinstance(stored, dict) else (stored, {})
            return tuple(stored[0]), stored[1]
        words = f"the arguments of the job {self.id} are not kept: it has succeeded, or ended before 0.4.0"
        raise ServiceError(words, "invalid")

    def retry(self, *, anew: bool = False, force: bool = False) -> bool:
        """Run a failed or cancelled job again, with all its retries.

        Returns False for any other job, so asking twice runs it once. Raises `ServiceError` if its arguments
        are not kept, or an unfinished job has its key.

        A job with steps goes on at those that have failed or were cancelled. An error stays recorded if the
        job has read it and then started another step. If the job has failed with that error, those steps may
        have undone earlier ones, so going on is a `ServiceError`. It also is after cleanup steps.

        Args:
            anew: whether all steps are dropped, and run again with new ids.
            force: whether it goes on all the same, and a step with `idempotent=False` may run again.
        """
        return self._changed(change(self._owner(), "retry", self.id, {"anew": anew, "force": force}))

    def run_now(self) -> bool:
        """End the wait for a delay, a retry, a snooze or a sleep. Returns False if the job has none."""
        return self._changed(change(self._owner(), "run_now", self.id, {}))

    def delete(self) -> None:
        """Delete a finished job. Raises `ServiceError` if it has not ended."""
        self._changed(change(self._owner(), "delete", self.id, {}))

    def update(self, fn: Callable[..., object], /) -> bool:
        """Like `JobSelection.update`. Raises `ServiceError` with the reason if it cannot be changed."""
        return self._changed(update(self._owner(), fn, self.id, {}))

    details_async = awaitable(details)
    arguments_async = awaitable(arguments)
    retry_async = awaitable(retry)
    run_now_async = awaitable(run_now)
    delete_async = awaitable(delete)
    update_async = awaitable(update)

    def _changed(self, operation: Operation[JobChanges]) -> bool:
        changes = run(operation)
        for why in changes.skipped:
            raise ServiceError(f"the job {self.id} stays as it is: {why}", "invalid")
        return changes.changed > 0

    def _steps(self) -> Operation[list[StepStatus]]:
        found: list[StepStatus] = []
        after = 0
        while after is not None:
            page = yield from self._about("steps", after=after)
            for row in page["steps"]:
                status = status_of(row)
                function = None if row["sleep"] else status.function
                times = status.enqueued, status.due, status.ended
                found.append(
                    StepStatus(
                        row["name"], status.id, status.state, function, *times, status.attempt, status.error
                    )
                )
            after = page["next"]
        return found

    def _about(self, verb: str, **arguments: Any) -> Operation[Any]:
        return self._found((yield from request(self._calls(), verb, self.id, **arguments)))

    def _found(self, reply: Any) -> Any:
        if reply is None:
            raise unknown(self.id)
        return reply

    def _result(self, timeout: float | timedelta | None) -> Operation[T]:
        timeout = checked_timeout(timeout)
        call, is_answered = yield from self._try_waiting("result", timeout, {})
        if not is_answered:
            cause = f": {call.error}" if is_cancellation(call) else ""
            raise TimeoutError(f"the job {self.id} did not end within {timeout} seconds{cause}")
        return (yield from self._value(call))

    def __isthmus_ending__(self) -> Ending:
        calls = self._calls()
        ending = self._own(calls, _Ending(calls, self), "result", b"", acquires=False)
        calls.send(ending)
        return ending

    def _round_trip(self) -> Operation[object]:
        """The scheduler answers in order. Unlike `status`, this gives up soon if it is away."""
        return self._wait("status", 0)

    def _value(self, call: Call[Any]) -> Operation[T]:
        status = status_of(self._found(call.result()))
        if status.state == "cancelled":
            cause = f": {status.error}" if status.error else ""
            raise CancelledError(f"the job {self.id} was cancelled{cause}")
        record = yield from kept_record(self._calls(), self.id, call)
        if not record:
            words = f"the job {self.id} has {status.state}, but its outcome is not kept: {status.error}"
            raise ServiceError(words, "limit")
        value: T
        value, error = outcome_of(record, status.task or "", f"the job {self.id}")
        if error is not None:
            raise error
        return value


class _Ending(Call[Any]):
    """The call that waits for the result of a job; see `Ending`."""

    def __init__(self, calls: Calls, job: Job[Any]) -> None:
        super().__init__(calls, b"")
        self.engine = calls.engine
        self._calls = calls
        self._job = job
        #: The reply is kept apart, because for a failed job it is a value and this future must have an error.
        self._reply: Call[Any] = Call(calls, b"")

    def succeed(self, value: bytes, payloads: bytes) -> None:
        self._reply.succeed(value, payloads)
        told = value_of(value)
        if told is None:
            self.fail(unknown(self._job.id))
        elif told["state"] == "succeeded":
            super().succeed(b"", b"")
        else:
            self.fail(_NO_VALUE)

    def has_failed(self) -> bool:
        return self.error is not None

    def job(self) -> Job[Any]:
        if self.error is not _NO_VALUE:
            self.result()
        return self._job

    def value(self) -> Any:
        return run(self.job()._value(self._reply))

    async def value_async(self) -> Any:
        return await run_async(self.job()._value(self._reply))

    def catch_up(self) -> None:
        run(self._job._round_trip())

    async def catch_up_async(self) -> None:
        await run_async(self._job._round_trip())

    def close(self) -> None:
        if not self.done():
            self._calls.give_up(self)


def check_listing(state: object, limit: object) -> None:
    """Raise `ValueError` or `TypeError` unless jobs can be listed so."""
    if state not in (None, *get_args(State)):
        raise ValueError(f"state is None or one of {', '.join(get_args(State))}, not {state!r}")
    check_integer("limit", limit, 1, _LISTED_MAX)


def listed(client: Owner, state: State | None, limit: int) -> Operation[list[JobStatus]]:
    """See `Client.jobs`."""
    check_listing(state, limit)
    rows = yield from request(calls_of(client), "list", "", state=state, limit=limit)
    return [status_of(row) for row in rows]


def report_progress(done: int, total: int | None = None, message: str = "") -> bool:
    """Record the progress of the running job in its `JobStatus`. Each report waits for the scheduler.

    Returns false if this code does not run as a job, so that its function can also be called directly.
    A new attempt starts without progress.
    """
    return run(_report(done, total, message))


async def report_progress_async(done: int, total: int | None = None, message: str = "") -> bool:
    """Like `report_progress`, without blocking the event loop."""
    return await run_async(_report(done, total, message))


def _report(done: int, total: int | None, message: object) -> Operation[bool]:
    check_integer("done", done, 0)
    if total is not None:
        check_integer("total", total, 0)
    if not isinstance(message, str):
        raise TypeError(f"message is a string, not {message!r}")
    if len(message.encode()) > _MESSAGE_BYTES_MAX:
        raise ValueError(f"message has at most {_MESSAGE_BYTES_MAX} bytes, not {len(message.encode())}")
    task = get_task()
    if task is None:
        return False
    calls = calls_of(current.current())
    told = {"attempt": task.attempt, "done": done, "total": total, "message": message}
    return bool((yield from request(calls, "progress", task.task_id, **told)))
