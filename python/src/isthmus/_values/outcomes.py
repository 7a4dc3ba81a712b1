"""Converts received outcomes to values, exceptions and descriptions."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import CancelledError, process
from dataclasses import dataclass
from typing import Any, Final, Literal, NamedTuple

from isthmus_bridge.runtime.guests import WARNING, warn_once

from .. import errors
from .._base.interrupts import is_cancellation, raise_if_from_handler
from .._base.source_lines import with_source
from .._protocol import wire
from .command_outcomes import as_result, error_class

#: The options `timeout` and `deadline` of a task, for error messages.
Limits = tuple[float | None, float | None]

Choice = Literal["only option", "requested", "by kind", "fastest", "exploration", "fallback", "next best"]

# The codes that this client reads. They tell apart outcomes that have the same reason.
ACTOR_ENDED_BEFORE_CALL: Final = "actor_ended_before_call"
ACTOR_ENDED_DURING_CALL: Final = "actor_ended_during_call"
ACTOR_NAME_TAKEN: Final = "actor_name_taken"
EXECUTOR_KILLED_FROM_OUTSIDE: Final = "executor_killed_from_outside"
PACKAGES_NOT_INSTALLED: Final = "packages_not_installed"
ACTOR_ENDED: Final = (ACTOR_ENDED_BEFORE_CALL, ACTOR_ENDED_DURING_CALL)
#: Only outcomes with these reasons have codes that this client reads.
_REASONS_WITH_CODES: Final = frozenset(
    map(wire.REASONS.index, ("dependencyFailed", "executorCrashed", "initializerFailed", "malformed"))
)
#: The attribute in which a `TaskRefused` keeps the code of its outcome.
_CODE: Final = "_outcome_code"


@dataclass(frozen=True)
class Outcome:
    """How a task ended.

    `status` is "value", "exception", "cancelled", "lost", "timed out" or "refused". `reason` gives the cause
    if the status does not. `waited` is the time from acceptance to the start of the attempt, and `ran` is the
    run time of the attempt, both in seconds. `worker` is the session of the worker as sixteen hexadecimal
    digits. `attempt` numbers the attempt. `detail` is "cached" if the option `cache` found the result,
    and begins with "computed again" if it found one whose files or variables have changed.

    `backend` is the name of the backend that ran the task: "native" for the cluster's own workers, "" if it
    never started. `choice` says why it ran there, and None if it never started:

    - "only option": no other backend could run it;
    - "requested": the option `backend` names it;
    - "by kind": it suits the option `kind`, and the function was not measured yet;
    - "fastest": by measurements of the function, the task was expected to end there first;
    - "exploration": to measure the function there;
    - "fallback": the requested backend was unavailable;
    - "next best": better backends were full or had failed recently.

    `estimate` is the time in seconds that the task was expected to take there, None if it was not known.

    `cpu` is the cpu time of the attempt in seconds, to about a millisecond: that of all threads, and of child
    processes that it waited for. It is None if it is not known, as after a crash or on an engine.
    """

    status: str
    reason: str
    backend: str
    attempt: int
    worker: str
    waited: float
    ran: float
    detail: str
    choice: Choice | None = None
    estimate: float | None = None
    cpu: float | None = None


def choices(why: str) -> frozenset[int]:
    """All values of the byte `choice` with this reason."""
    first = 16 * wire.CHOICES.index(why)
    return frozenset(range(first, first + 16))


@dataclass(frozen=True)
class Output:
    """What a task wrote to `stdout`, `stderr` and its `log`. Output that is too long loses its beginning."""

    stdout: str = ""
    stderr: str = ""
    log: str = ""


class RawOutcome(NamedTuple):
    """An outcome that contains more than one small value: its body and attachments as received."""

    body: bytes
    attachments: Sequence[wire.Bytes]


class Details(NamedTuple):
    """The part of a raw outcome that is kept after its value has been read."""

    head: wire.OutcomeHead
    output: Output


class OnHit(NamedTuple):
    """Kept by the future of a cached task, to learn its small result if that was found in the cache."""

    note: Callable[[bytes], None]

    def report(self, head: bytes, pickled: bytes) -> None:
        """A small pickle was read that came alone. Its head has the detail of a hit, or none."""
        if len(head) > wire.PLAIN_HEAD_BYTES:
            self.note(pickled)


def describe(head: wire.OutcomeHead, backends: Mapping[int, str]) -> Outcome:
    """Convert the head of an outcome to the public class. `backends` has the names of backends by number."""
    has_run = head.worker != 0
    number, why = head.choice & 15, head.choice >> 4
    return Outcome(
        status=wire.STATUSES[head.status],
        reason=wire.REASONS[head.reason],
        backend=backends.get(number, str(number)) if has_run else "",
        attempt=head.attempt,
        worker=f"{head.worker:016x}",
        waited=head.waited_microseconds / 1e6,
        ran=head.ran_microseconds / 1e6,
        detail=head.detail,
        choice=wire.CHOICES[why] if has_run else None,
        estimate=head.estimate_microseconds / 1e6 or None,
        cpu=None if head.cpu_microseconds is None else head.cpu_microseconds / 1e6,
    )


def decode(raw: RawOutcome) -> tuple[Details, list[tuple[int, wire.Payload]]]:
    """Decode the head, the output and the parts."""
    head, offset = wire.decode_outcome_head(raw.body, 0)
    parts = wire.decode_parts(raw.body, offset, head.parts, raw.attachments)
    if head.reason in _REASONS_WITH_CODES:
        head = head._replace(summary=_part(parts, wire.PART_SUMMARY))
    output = Output(
        stdout=_text(parts, wire.PART_STDOUT),
        stderr=_text(parts, wire.PART_STDERR),
        log=_text(parts, wire.PART_LOG),
    )
    return Details(head, output), parts


def head_of(raw: RawOutcome) -> wire.OutcomeHead:
    """The head of an outcome, for `code_of`. The parts are decoded only if they may have a code."""
    head, _ = wire.decode_outcome_head(raw.body, 0)
    return decode(raw)[0].head if head.reason in _REASONS_WITH_CODES else head


def code_of(head: wire.OutcomeHead) -> str:
    """The code of an outcome whose head is from `decode` or `head_of`; empty if it has none."""
    return str(_facts_in(head.summary).get("code", ""))


def is_name_taken(error: errors.TaskRefused) -> bool:
    """Whether this error of a future says that another actor has the name."""
    return getattr(error, _CODE, "") == ACTOR_NAME_TAKEN


def is_of_packages(head: wire.OutcomeHead) -> bool:
    """Whether a worker could not install the client's packages, as opposed to running its initializer."""
    return code_of(head) == PACKAGES_NOT_INSTALLED


def status(raw: RawOutcome) -> int:
    """The status of the outcome, an index into `wire.STATUSES`."""
    return wire.decode_outcome_head(raw.body, 0)[0].status


def value_of(payload: wire.Payload) -> Any:
    """Decode a value. Raises any error of its unpickling, and `MemoryError` if there was no memory for it."""
    missing = sum(part.size for part in (payload.data, *payload.buffers) if isinstance(part, wire.Missing))
    if missing:
        raise MemoryError(f"the task ended, and this process has no memory for {missing} bytes of its result")
    if isinstance(payload.data, wire.Elsewhere):
        raise wire.WireError("the scheduler sent a reference instead of the value")
    if payload.codec == wire.PICKLE:
        return pickle.loads(payload.data, buffers=payload.buffers)
    if payload.codec == wire.NEUTRAL:
        from isthmus_bridge.values import both_forms

        return as_result(both_forms.load_result(memoryview(payload.data)))
    return bytes(payload.data)


def result_of(
    details: Details, parts: list[tuple[int, wire.Payload]], task_id: str, limits: Limits | None
) -> tuple[Any, BaseException | None]:
    """The value, or the exception that `Future.result` raises. `limits` are the timeouts of the task."""
    head = details.head
    if head.detail.startswith(WARNING):
        warn_once(head.detail)
    payload = _part(parts, wire.PART_VALUE)
    if head.status == 0:
        if payload is None:
            return None, None
        try:
            return value_of(payload), None
        except KeyboardInterrupt:
            raise
        except MemoryError as error:
            return None, error
        except BaseException as error:
            return None, unreadable(error)
    if wire.REASONS[head.reason] == "dependencyFailed" and not _was_raised(parts):
        return None, _dependency_failed(head, payload, parts)
    return None, contained(_exception(head, payload, parts, task_id, limits))


#: If `Future.result` raised one of these directly, it would silently end the calling generator, iterator or
#: coroutine, and an event loop could wait for ever.
_ENDS_WHO_ASKS = (StopIteration, StopAsyncIteration, GeneratorExit)


def contained(error: BaseException) -> BaseException:
    """Wrap the exception of a task if raising it directly would have side effects in the caller."""
    if not isinstance(error, _ENDS_WHO_ASKS) and not is_cancellation(type(error)):
        return error
    made = RuntimeError(f"the task raised {type(error).__name__}")
    made.__cause__ = error
    return made


def unreadable(error: BaseException) -> errors.ResultNotLoadable:
    """The error for a result that arrived but could not be unpickled in this process."""
    raise_if_from_handler(error)
    made = errors.ResultNotLoadable(
        f"the result cannot be unpickled here: {type(error).__name__}: {error}. The task itself ended "
        "with a value; is the module of its class installed in this environment?"
    )
    made.__cause__ = error
    return made


#: How the engine of a client asks a worker for its packages. A higher layer provides it.
surveyors: list[Callable[[Any, int], Any]] = []


def add_versions(error: BaseException, engine: object, head: wire.OutcomeHead | None) -> None:
    """Add to an error of `unreadable` what differs on the worker. Values do not carry that along."""
    if type(error) is not errors.ResultNotLoadable or head is None or head.status or not head.worker:
        return
    from .._base import differences

    for ask in surveyors:
        if error.__cause__ is not None and (survey := ask(engine, head.worker)):
            error.args = (f"{error} {differences.of_result(error.__cause__, survey)}",)


_NOT_LOADABLE = ("functionNotLoadable", "argumentsNotLoadable")


def _exception(
    head: wire.OutcomeHead,
    payload: wire.Payload | None,
    parts: list[tuple[int, wire.Payload]],
    task_id: str,
    limits: Limits | None,
) -> BaseException:
    status, reason = wire.STATUSES[head.status], wire.REASONS[head.reason]
    if status == "cancelled":
        return CancelledError(head.detail) if head.detail else CancelledError()
    traceback = _text(parts, wire.PART_TRACEBACK)
    if reason == "initializerFailed":
        made: BaseException = errors.InitializerFailed(initializer_words(head))
        made.__cause__ = _rebuilt(payload)
    elif status == "exception" and reason in _NOT_LOADABLE and head.detail:
        cause = _raised(head, payload, parts, traceback)
        words = f"{head.detail}\n{_differences(traceback)}".removesuffix("\n")
        if isinstance(cause, ModuleNotFoundError):
            made = errors.TaskModuleNotFound(words)
            made.name = cause.name
        else:
            made = errors.TaskNotLoadable(words)
        if traceback and cause.__cause__ is None:
            cause.__cause__ = remote_traceback(traceback)
        made.__cause__ = cause
    elif status == "exception" and reason == "notSerializable":
        made = errors.NotSerializable(head.detail)
        cause = _raised(head, payload, parts, traceback)
        if traceback and cause.__cause__ is None:
            cause.__cause__ = remote_traceback(traceback)
        made.__cause__ = errors.pickling_error(cause)
    elif payload is not None or status == "exception":
        made = _raised(head, payload, parts, traceback)
        if head.detail and head.detail != str(made):
            traceback = f"{traceback}\n{head.detail}" if traceback else head.detail
    else:
        made = _without_exception(head, task_id, limits)
    if traceback and made.__cause__ is None:
        made.__cause__ = remote_traceback(traceback)
    return made


def _without_exception(head: wire.OutcomeHead, task_id: str, limits: Limits | None) -> Exception:
    """The error for a task that has raised nothing."""
    kind = _by_reason(wire.STATUSES[head.status], wire.REASONS[head.reason])
    made = kind(head.detail or _words(head, task_id, limits))
    if isinstance(made, errors.TaskRefused) and (code := code_of(head)):
        setattr(made, _CODE, code)
    return made


def _words(head: wire.OutcomeHead, task_id: str, limits: Limits | None) -> str:
    status, reason = wire.STATUSES[head.status], wire.REASONS[head.reason]
    timeout, deadline = limits or (None, None)
    if reason == "executionTimeout":
        return f"task {task_id} ran longer than its timeout{_allowed(timeout)} and was stopped"
    if reason == "deadlineExceeded":
        return f"task {task_id} did not end within its deadline{_allowed(deadline)} and was given up"
    return f"task {task_id} ended as {status}: {reason}"


def _allowed(seconds: float | None) -> str:
    return f" of {seconds:g} s" if seconds is not None else ""


def initializer_words(head: wire.OutcomeHead) -> str:
    """The message for a failed initializer."""
    return head.detail or "the initializer failed: no details"


def remote_traceback(text: str) -> Exception:
    """An exception that prints `text` as a cause. `ProcessPoolExecutor` uses the same class."""
    if differences := _differences(text):
        text = f"{text.rstrip()}\n{differences}\n"
    kind: Any = process._RemoteTraceback
    cause: Exception = kind(f'\n"""\n{with_source(text)}"""')
    return cause


def _differences(traceback: str) -> str:
    if "The task ran on " not in traceback:
        return ""
    from .._base import differences

    return differences.in_traceback(traceback)


def _by_reason(status: str, reason: str) -> type[Exception]:
    named: dict[str, type[Exception]] = {
        "executorCrashed": errors.ExecutorCrashed,
        "memoryLimit": errors.ExecutorCrashed,
        "workerLost": errors.WorkerLost,
        "valueLost": errors.ValueLost,
        "dependencyFailed": errors.DependencyFailed,
        "initializerFailed": errors.InitializerFailed,
        "notSerializable": errors.NotSerializable,
        "limitExceeded": errors.LimitExceeded,
        "executionTimeout": errors.TaskTimeout,
        "deadlineExceeded": errors.DeadlineExceeded,
    }
    by_status: dict[str, type[Exception]] = {
        "lost": errors.TaskLost,
        "timed out": errors.TaskTimeout,
        "refused": errors.TaskRefused,
    }
    return named.get(reason) or by_status.get(status, errors.IsthmusError)


def _rebuilt(payload: wire.Payload | None) -> BaseException | None:
    if payload is None or payload.codec != wire.PICKLE:
        return None
    try:
        made = value_of(payload)
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        raise_if_from_handler(error)
        return None
    return made if isinstance(made, BaseException) else None


def _raised(
    head: wire.OutcomeHead, payload: wire.Payload | None, parts: list[tuple[int, wire.Payload]], text: str
) -> BaseException:
    """The task's own exception, even one that is false, or else its summary. `text` is the traceback."""
    made = _rebuilt(payload)
    return made if made is not None else _summary(head, parts, text)


def _was_raised(parts: list[tuple[int, wire.Payload]]) -> bool:
    """Whether the first failed task raised an exception, which dependent tasks then raise too."""
    facts = _facts(parts)
    return "class" in facts and facts.get("reason", 0) == 0


def _dependency_failed(
    head: wire.OutcomeHead, payload: wire.Payload | None, parts: list[tuple[int, wire.Payload]]
) -> BaseException:
    """The error if the first failed task raised no exception but was lost, refused, timed out or similar."""
    if wire.STATUSES[head.status] == "cancelled":
        return CancelledError(head.detail)
    made = (errors.ActorEnded if code_of(head) in ACTOR_ENDED else errors.DependencyFailed)(head.detail)
    facts = _facts(parts)
    status, reason = facts.get("status", -1), facts.get("reason", -1)
    if status in range(len(wire.STATUSES)) and reason in range(len(wire.REASONS)):
        detail = str(facts.get("detail") or head.detail)
        # The code in the summary is about the dependent task.
        first = head._replace(status=status, reason=reason, detail=detail, summary=None)
        made.__cause__ = _exception(first, payload, parts, str(facts.get("task", "")), None)
    return made


def _facts(parts: list[tuple[int, wire.Payload]]) -> dict[Any, Any]:
    """The summary of an exception, as written by an executor or the scheduler."""
    return _facts_in(_part(parts, wire.PART_SUMMARY))


def _facts_in(summary: wire.Payload | None) -> dict[Any, Any]:
    facts = value_of(summary) if summary is not None else {}
    return facts if isinstance(facts, dict) else {}


def _summary(
    head: wire.OutcomeHead, parts: list[tuple[int, wire.Payload]], traceback: str
) -> errors.IsthmusError:
    if wire.REASONS[head.reason] == "notSerializable":
        return errors.NotSerializable(head.detail or traceback)
    if wire.REASONS[head.reason] == "limitExceeded":
        return errors.LimitExceeded(head.detail or traceback)
    facts = _facts(parts)
    name = str(facts.get("class") or "Exception")
    message = str(facts.get("message") or head.detail)
    return error_class(name, message)(name, message, traceback)


def _part(parts: list[tuple[int, wire.Payload]], kind: int) -> wire.Payload | None:
    for found, payload in parts:
        if found == kind:
            return payload
    return None


def _text(parts: list[tuple[int, wire.Payload]], kind: int) -> str:
    payload = _part(parts, kind)
    return bytes(payload.data).decode(errors="replace") if payload is not None else ""
