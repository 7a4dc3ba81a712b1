"""Says how a task has ended, with the arguments of `_isthmus.finish`."""

from __future__ import annotations

import pickle
from typing import TYPE_CHECKING, Any, TypeAlias

from isthmus_bridge import cancellation
from isthmus_bridge.runtime import shown
from isthmus_bridge.tasks import calls, results

if TYPE_CHECKING:
    from isthmus_bridge.tasks.errors import Failure

__all__ = ["HOST_ENDED", "Ending", "OutcomeError", "no_memory", "of_error", "of_failed_setup", "of_value"]

Ending: TypeAlias = tuple[int, int, str, tuple[results.Part, ...]]
"""Status, reason, detail and parts."""

# Status and reason of an outcome (docs/internals/wire-protocol.md).
VALUE = 0
EXCEPTION = 1
CANCELLED = 2
LOST = 3
TIMED_OUT = 4
NO_REASON = 0
INITIALIZER_FAILED = 6
NOT_SERIALIZABLE = 7
LIMIT_EXCEEDED = 8
EXECUTION_TIMEOUT = 11
CLIENT_REQUEST = 12
FUNCTION_NOT_LOADABLE = 13
ARGUMENTS_NOT_LOADABLE = 16

HOST_ENDED: Ending = (CANCELLED, CLIENT_REQUEST, "", ())


class OutcomeError(Exception):
    """An error before or after the call itself, with the reason for the outcome."""

    def __init__(self, reason: int, error: BaseException, status: int = EXCEPTION) -> None:
        super().__init__(str(error))
        self.reason = reason
        self.error = error
        self.status = status


def of_value(value: Any, call: Any, codec: int) -> Ending:
    """The task has returned this value. Raises `OutcomeError` if it cannot be sent."""
    detail = ""
    more: tuple[results.Part, ...] = ()
    if type(value) is results.Detailed:
        if value.has_inputs:
            # Clients of all releases answer a repeated call themselves only if its hit had no other part.
            more = ((results.LOG_PART, calls.RAW, b"", ()),)
        if value.pickled is not None and codec == calls.PICKLE:
            return VALUE, NO_REASON, value.detail, ((results.VALUE_PART, codec, value.pickled, ()), *more)
        detail, value = value.detail, pickle.loads(value.pickled) if value.pickled else value.value
    try:
        return VALUE, NO_REASON, detail, results.value_parts(value, codec, call, in_pieces=True) + more
    except results.NotSerializableError as error:
        raise OutcomeError(NOT_SERIALIZABLE, error) from error
    except results.TooLargeError as error:
        raise OutcomeError(LIMIT_EXCEEDED, error) from error


def of_error(error: BaseException) -> Ending:
    """The task has raised this exception, or it has prevented the task from running."""
    if isinstance(error, cancellation.TaskCancelled):
        timed_out = error.reason == cancellation.TIMED_OUT
        status, reason = (TIMED_OUT, EXECUTION_TIMEOUT) if timed_out else (CANCELLED, CLIENT_REQUEST)
        return status, reason, "", results.exception_parts(error)[-2:]
    shown.write_failure(error.error if isinstance(error, OutcomeError) else error)
    if isinstance(error, OutcomeError):
        # A result that is too large raised no exception of the user's, and the detail says everything.
        too_large = error.reason == LIMIT_EXCEEDED
        is_loading = error.reason in {FUNCTION_NOT_LOADABLE, ARGUMENTS_NOT_LOADABLE}
        cause = error.error.__cause__ or error.error
        parts = () if too_large else results.exception_parts(cause, is_loading=is_loading)
        return error.status, error.reason, str(error.error), parts
    return EXCEPTION, NO_REASON, "", results.exception_parts(error)


def of_failed_setup(failure: Failure) -> Ending:
    """The initializer of the task's session has failed in this executor."""
    detail = f"the initializer of the session failed: {failure.class_name}: {failure.message}"
    return LOST, INITIALIZER_FAILED, detail, results.failure_parts(failure)


def no_memory(size: int) -> MemoryError:
    """The error of a task whose arguments could not be received."""
    return MemoryError(f"there is no memory for {size} bytes of arguments in this executor")
