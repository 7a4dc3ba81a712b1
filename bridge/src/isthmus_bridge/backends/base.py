"""The interface between Isthmus and an engine that runs its calls.

A backend accepts calls in batches, never blocks for long, and reports outcomes in batches. It starts each
call at most once. If it could not run a call or has lost it, it returns the call (`Outcome.is_given_back`),
and the scheduler decides whether there is another attempt.
"""

from __future__ import annotations

import abc
import json
from typing import TYPE_CHECKING, Any, NamedTuple

from ..base.exceptions import IsthmusError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from isthmus_bridge.tasks.calls import Payload
    from isthmus_bridge.tasks.results import Part

__all__ = ["Backend", "BackendError", "Call", "CallId", "Function", "Health", "Options", "Outcome", "Setup"]

# Status and reason of an outcome (docs/internals/wire-protocol.md).
VALUE, EXCEPTION, CANCELLED, LOST, TIMED_OUT, REFUSED = range(6)
NO_REASON = 0
EXECUTOR_CRASHED = 1
WORKER_LOST = 3
INITIALIZER_FAILED = 6
NOT_SERIALIZABLE = 7
LIMIT_EXCEEDED = 8
UNSERVABLE = 10
EXECUTION_TIMEOUT = 11
CLIENT_REQUEST = 12
FUNCTION_NOT_LOADABLE = 13
ARGUMENTS_NOT_LOADABLE = 16

PART_BYTES_MAX = 256 << 20
"""The maximum size of one array or pickle that passes through an engine. Redis accepts only 512 MiB."""
TOO_LARGE = f'an engine takes at most {PART_BYTES_MAX} bytes in one piece: use backend="native"'


class BackendError(IsthmusError):
    """The engine cannot be used as requested. The message says what is wrong and what to do."""


class CallId(NamedTuple):
    """Identifies an attempt."""

    session: int
    sequence: int
    attempt: int


class Options(NamedTuple):
    """Options of a call for the engine. Calls with equal options may share a task of the engine."""

    timeout: float | None = None
    """The time limit of the call in seconds."""
    grace: float = 2.0
    """Seconds between the exception inside a call that is stopped and its forced end, if that is possible."""
    priority: int = 0
    """Calls with a larger number start first, if the engine supports priorities."""
    resources: tuple[tuple[str, float], ...] = ()
    """The names and amounts of the task option `resources`. `memory` is in bytes."""
    engine_json: str = ""
    """The task option `backend_options`; empty if there is none."""

    def engine(self) -> dict[str, Any]:
        """The options of the engine itself. Raises `BackendError` if they are not a JSON object."""
        try:
            found = json.loads(self.engine_json or "{}")
        except (ValueError, RecursionError) as error:
            raise BackendError(f"backend_options is not JSON: {error}") from None
        if not isinstance(found, dict):
            raise BackendError(f"backend_options is a JSON object, not {type(found).__name__}")
        return found


class Function(NamedTuple):
    """A function that a client has defined once for many calls."""

    digest: bytes
    definition: Payload


class Setup(NamedTuple):
    """An initializer. It runs once in each process, before the first call of its session there."""

    function: Function | None
    arguments: Payload


class Call(NamedTuple):
    """A function and its arguments, as received."""

    id: CallId
    function: Function | None
    """None if the arguments contain the callable."""
    arguments: Payload
    values: tuple[Payload, ...] = ()
    """The values of other tasks, in the order in which the arguments refer to them."""
    options: Options = Options()
    result_codec: int = 1
    setups: tuple[Setup, ...] = ()
    """The initializers of the call's session."""
    kept: tuple[Any, ...] = ()
    """For each value, `Outcome.kept` of the call that returned it here, or None. Empty if there are none."""
    can_move: bool = False
    """Whether the scheduler runs the call on another backend if this one refuses it."""
    is_idempotent: bool = True
    """If false, the call must not be refused once it has started."""


def size_of(*payloads: Payload) -> int:
    """The total size of these payloads, in bytes."""
    return sum(memoryview(part).nbytes for _, data, buffers in payloads for part in (data, *buffers))


class Outcome(NamedTuple):
    """How an attempt ended, in the same form as an outcome of an executor."""

    id: CallId
    status: int
    reason: int = NO_REASON
    detail: str = ""
    parts: tuple[Part, ...] = ()
    ran: float = 0.0
    """The run time in seconds."""
    is_given_back: bool = False
    """The call has no outcome because of a problem of the engine. `reason` and `detail` describe it."""
    may_have_run: bool = True
    """Whether a returned call may have run."""
    kept: Any = None
    """Stands for the value if the engine keeps it. The engine may drop the value when this no longer exists.

    Later calls that need the value get this in addition to its bytes.
    """


class Health(NamedTuple):
    """The state of the engine."""

    is_ready: bool
    detail: str = ""
    """Why the engine is not ready, and what to do."""
    is_final: bool = False
    """Whether waiting cannot help, for example because the versions differ."""


class Backend(abc.ABC):
    """An engine. All methods are called from one thread and must return quickly.

    The backend may call `notify` from any thread when `outcomes` or `health` have changed.
    """

    notify: Callable[[], object] = staticmethod(lambda: None)

    stops_running = False
    """Promises that `cancel` stops running calls. Otherwise they run to their end, and this is logged."""

    option_names: tuple[str, ...] = ()
    """The keys that `Options.engine` may have. Calls with others are refused."""

    def check_options(self, options: Options) -> None:  # noqa: B027 - most engines have no options
        """Raise `BackendError` if a value in `options.engine()` is invalid. The call is then refused."""

    def machines(self) -> Sequence[Mapping[str, float]]:
        """The resources of each machine or worker of the engine, named as in `Options.resources`."""
        return ()

    def driver_environment(self) -> Mapping[str, str | None]:
        """The variables with which drivers reach the engine; None for those that they must not inherit.

        Only Ray, Dask and Celery have drivers.
        """
        return {}

    def awaits_workers(self) -> bool:
        """Whether the engine answers, but cannot run calls. Drivers can use it, and may make it grow."""
        return False

    @abc.abstractmethod
    def health(self) -> Health:
        """Whether the engine accepts calls."""

    @abc.abstractmethod
    def slots(self) -> int:
        """The number of calls that the engine runs at once, as far as it is known."""

    @abc.abstractmethod
    def capacity(self) -> int:
        """How many more calls to accept now, so that the engine is busy but few calls wait in it."""

    @abc.abstractmethod
    def submit(self, calls: Sequence[Call]) -> None:
        """Run these calls. If a call cannot run, this is reported as an outcome and never raised."""

    @abc.abstractmethod
    def cancel(self, calls: Sequence[CallId], *, running: bool) -> None:
        """Stop these calls; running ones only if `running` is true.

        Each call still gets exactly one outcome.
        """

    @abc.abstractmethod
    def outcomes(self) -> list[Outcome]:
        """The outcomes since the last call of this method. Does not wait."""

    def started(self) -> Sequence[CallId]:
        """Calls that have been running for some time.

        Called a few times per second; the list may be incomplete.
        """
        return ()

    @abc.abstractmethod
    def close(self) -> None:
        """Disconnect from the engine. If the backend has started the engine, this also stops it."""
