"""Jobs: single calls that belong to the cluster, and that any client finds by their ids."""

from __future__ import annotations

from concurrent.futures import CancelledError
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Final, Generic, Literal, TypeAlias, TypeVar, get_args

from .. import _current, _outcomes
from .._owner import Owner
from .._protocol import service_records as records
from .._running_task import get_task
from ..errors import ServiceError, UnknownJob
from .call import Call
from .calls import Calls
from .handle import Handle, calls_of, check_integer, packed
from .steps import Steps, ask, checked_timeout, run, run_async

T = TypeVar("T")
State: TypeAlias = Literal["scheduled", "waiting", "running", "succeeded", "failed", "cancelled"]

SERVICE: Final = "jobs"
EPOCH: Final = datetime(1970, 1, 1, tzinfo=timezone.utc)
#: The scheduler's `listedJobsMax` and `progressMessageBytesMax`.
_LISTED_MAX: Final = 1_000
_MESSAGE_BYTES_MAX: Final = 1_000


@dataclass(frozen=True)
class JobStatus:
    """The state of a job at one moment."""

    #: The id to pass to `Client.job`.
    id: str
    #: "scheduled" until the job is due, "waiting" for its rate limit or a slot, "running" (also between
    #: attempts), and finally "succeeded", "failed" or "cancelled".
    state: State
    #: The name of its function.
    function: str
    #: The `key` that was passed to `Client.enqueue`.
    key: str | None
    #: When the cluster accepted the job, in UTC.
    enqueued: datetime
    #: The earliest time at which the job may start, in UTC.
    due: datetime
    #: When the job ended, in UTC; None until then.
    ended: datetime | None
    #: The id of the job's task, for `isthmus explain`.
    task: str | None
    #: The number of the latest attempt; 0 before the first.
    attempt: int
    #: The amount of finished work in the latest attempt's last `report_progress`.
    done: int | None
    #: The total amount of work in that report.
    total: int | None
    #: The message of that report.
    message: str
    #: Why the job failed, why no worker can run it, or why its result was not kept.
    error: str | None


def _status(told: dict[str, Any]) -> JobStatus:
    known = {name: told[name] for name in JobStatus.__dataclass_fields__}
    for name in ("enqueued", "due", "ended"):
        if known[name] is not None:
            known[name] = EPOCH + timedelta(microseconds=known[name])
    return JobStatus(**known)


def request(calls: Calls, verb: str, name: str, payloads: bytes = b"", /, **arguments: object) -> Steps[Any]:
    """Make a call that the service answers at once, and return its value."""
    call: Call[Any] = Call(calls, records.call_body(SERVICE, verb, name, packed(arguments)) + payloads)
    yield from ask(calls, call)
    return call.result()


class Job(Handle, Generic[T]):
    """The handle of an enqueued call, from `Client.enqueue` or `Client.job`.

    A job belongs to the cluster, so only `cancel` stops it. The methods raise `UnknownJob` if the job does
    not exist or has expired. The handle can be passed to a task.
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
        return _status(run(self._about("status")))

    async def status_async(self) -> JobStatus:
        """Like `status`, without blocking the event loop."""
        return _status(await run_async(self._about("status")))

    def cancel(self, *, running: bool = True) -> bool:
        """Cancel the job. Returns True if its function has not been called and never will be.

        A job that has begun is stopped, unless `running` is false.
        """
        return bool(run(self._about("cancel", running=None if running else False)))

    async def cancel_async(self, *, running: bool = True) -> bool:
        """Like `cancel`, without blocking the event loop."""
        return bool(await run_async(self._about("cancel", running=None if running else False)))

    def result(self, timeout: float | timedelta | None = None) -> T:
        """Wait for the job to end, and return its value or raise its exception, as a future does.

        Raises `TimeoutError` after `timeout` seconds, and the job goes on. Raises `ServiceError` if the
        outcome could not be kept.
        """
        return run(self._result(timeout))

    async def result_async(self, timeout: float | timedelta | None = None) -> T:
        """Like `result`, without blocking the event loop. If this is cancelled, the job goes on."""
        return await run_async(self._result(timeout))

    def _about(self, verb: str, **arguments: Any) -> Steps[Any]:
        return self._found((yield from request(self._calls(), verb, self.id, **arguments)))

    def _found(self, reply: Any) -> Any:
        if reply is None:
            raise UnknownJob(
                f"there is no job {self.id!r}: the id is wrong, or it has ended longer ago than its `keep`"
            )
        return reply

    def _result(self, timeout: float | timedelta | None) -> Steps[T]:
        timeout = checked_timeout(timeout)
        call = yield from self._wait("result", timeout)
        if call is None:
            raise TimeoutError(f"the job {self.id} did not end within {timeout} seconds")
        status = _status(self._found(call.result()))
        if status.state == "cancelled":
            raise CancelledError(f"the job {self.id} was cancelled")
        record = [data for _, data in records.decode_payloads(call.payloads)]
        if not record:
            words = f"the job {self.id} has {status.state}, but its outcome is not kept: {status.error}"
            raise ServiceError(words, "limit")
        # Arrays are views of the attachments, and must be writable.
        raw = _outcomes.RawOutcome(record[0], [memoryview(bytearray(data)) for data in record[1:]])
        value: T
        value, error = _outcomes.result_of(*_outcomes.decode(raw), status.task or "", None)
        if isinstance(error, (SystemExit, KeyboardInterrupt)):
            # These would end the event loop of every server that asks.
            raise RuntimeError(f"the job {self.id} raised {error!r}") from error
        if error is not None:
            raise error
        return value


def listed(client: Owner, state: State | None, limit: int) -> Steps[list[JobStatus]]:
    """See `Client.jobs`."""
    if state not in (None, *get_args(State)):
        raise ValueError(f"state is None or one of {', '.join(get_args(State))}, not {state!r}")
    check_integer("limit", limit, 1, _LISTED_MAX)
    rows = yield from request(calls_of(client, SERVICE), "list", "", state=state, limit=limit)
    return [_status(row) for row in rows]


def report_progress(done: int, total: int | None = None, message: str = "") -> bool:
    """Record the progress of the running job in its `JobStatus`. Each report waits for the scheduler.

    Returns false if this code does not run as a job, so that its function can also be called directly.
    """
    return run(_report(done, total, message))


async def report_progress_async(done: int, total: int | None = None, message: str = "") -> bool:
    """Like `report_progress`, without blocking the event loop."""
    return await run_async(_report(done, total, message))


def _report(done: int, total: int | None, message: object) -> Steps[bool]:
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
    calls = calls_of(_current.current(), SERVICE)
    told = {"attempt": task.attempt, "done": done, "total": total, "message": message}
    return bool((yield from request(calls, "progress", task.task_id, **told)))
