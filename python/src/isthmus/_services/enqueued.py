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

    id: str
    #: "scheduled" until its time, "waiting" for its rate or a slot, "running" also between attempts, and then
    #: "succeeded", "failed" or "cancelled".
    state: State
    #: The name of its function.
    function: str
    key: str | None
    #: When the cluster got it, the earliest time of its start, and its end; in UTC.
    enqueued: datetime
    due: datetime
    ended: datetime | None
    #: The id of its task for `isthmus explain`, and the number of its latest attempt; 0 before the first.
    task: str | None
    attempt: int
    #: The last `report_progress` of that attempt.
    done: int | None
    total: int | None
    message: str
    #: Why it has failed, why no worker can run it, or why its value is not kept.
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
    """A call that belongs to the cluster, from `Client.enqueue` or `Client.job`. Only `cancel` stops it.

    Its methods raise `UnknownJob` if there is no such job, or no longer. It can be passed to a task.
    """

    _service = SERVICE
    #: Whether the call that has returned this has made the job, and not found it by its key or id.
    is_new: bool = False

    @property
    def id(self) -> str:
        """What `Client.job` takes, in any program."""
        return self.name

    def status(self) -> JobStatus:
        """Its state and progress."""
        return _status(run(self._about("status")))

    async def status_async(self) -> JobStatus:
        """Like `status`, without blocking the event loop."""
        return _status(await run_async(self._about("status")))

    def cancel(self, *, running: bool = True) -> bool:
        """Cancel it. True means that its function has not been called and never will be.

        A job that has begun is stopped, unless `running` is false.
        """
        return bool(run(self._about("cancel", running=None if running else False)))

    async def cancel_async(self, *, running: bool = True) -> bool:
        """Like `cancel`, without blocking the event loop."""
        return bool(await run_async(self._about("cancel", running=None if running else False)))

    def result(self, timeout: float | timedelta | None = None) -> T:
        """Wait for its end, and return its value or raise its exception, as a future does.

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
    """Show in the status of the running job how far it is. Each report waits for the scheduler.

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
