"""Runs the initializer of a session once in each executor, before the session's first task there."""

from __future__ import annotations

import math
import sys
import time
from typing import TYPE_CHECKING, Any

from isthmus_bridge.runtime import authkey, client_program
from isthmus_bridge.runtime.imports import history
from isthmus_bridge.runtime.shipping.sessions import FORMAT, Tenant, tenants
from isthmus_bridge.tasks.calls import Functions, Payload, load_arguments
from isthmus_bridge.tasks.errors import Failure, describe

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["Setups", "inherit", "is_shipment", "writable_copy"]

_MARK = FORMAT.encode()
_MARK_END = 48
"""In both codecs, a short first argument or the name of a module lies within this many bytes."""
RETRY_SECONDS = 10.0
"""After so long, an initializer that the machine has failed is worth a new process, as a failed build is."""


def is_shipment(arguments: Payload) -> bool:
    """Whether a setup brings the code and `env` of a client. This does not load it."""
    return _MARK in bytes(memoryview(arguments[1])[:_MARK_END])


def inherit(session: int, definition: Payload, arguments: Payload) -> None:
    """The initializer of the client inside a task: that of `session`, from which the task descends.

    It is passed on as it has arrived, because a call may leave globals that cannot be pickled.
    """
    functions = Functions()
    functions.define(session, 1, writable_copy(definition))
    call = functions.load(session, 1)
    _, args, kwargs = load_arguments(session, writable_copy(arguments), (), with_callable=False)
    functions.share_with_initializer(session, 1)
    call(*args, **kwargs)


def writable_copy(payload: Payload) -> Payload:
    """A payload that owns its memory, and whose arrays can be changed as those of any initializer."""
    codec, data, buffers = payload
    return codec, bytes(data), [bytearray(one) for one in buffers]


def _original(inherited: Sequence[Any]) -> tuple[Any, ...]:
    """The arguments of the innermost `inherit`. Swift cannot look into a pickle, so it adds one around it."""
    session, definition, arguments = inherited
    if __name__.encode() not in bytes(memoryview(definition[1])[:_MARK_END]):
        return tuple(inherited)
    return _original(load_arguments(session, arguments, (), with_callable=False)[1])


def _lasting_tenant(session: int) -> Tenant:
    tenant = tenants.of(session)
    tenants.by_session[session] = tenant
    tenants.use(tenant)
    return tenant


class Setups:
    """The initializers of all sessions. If one fails, only the tasks of its session fail in this process."""

    def __init__(self, functions: Functions) -> None:
        self._functions = functions
        self.broken: dict[int, Failure] = {}
        self._swift_functions: dict[tuple[int, int], bytes] = {}
        self._retry_at: dict[int, float] = {}
        self._runners: dict[int, int] = {}
        """For the session that owns an initializer, the session for which it has run in this process."""

    def define(self, session: int, function: int, definition: Payload) -> None:
        """Keep the definition of a Swift initializer, which is only passed on to nested clients."""
        self._swift_functions[session, function] = bytes(definition[1])

    def run(self, session: int, function: int, arguments: Payload) -> int:
        """Run the initializer, unless it has run here for a related session. A failure is stored, not raised.

        Returns the session for which it has run.
        """
        if (definition := self._swift_functions.get((session, function))) is not None:
            _lasting_tenant(session).swift_initializer = (definition, bytes(arguments[1]))
            return session
        # The process must not get a part of a session's code.
        if is_shipment(arguments) and session in self.broken:
            return session
        # An executor may have waited long for its program. A file that was edited meanwhile is not too new.
        if not tenants.setting_up and not history.versions:
            history.began = time.time_ns()
        tenants.setting_up = runner = session
        try:
            call: Callable[..., object] | None
            loaded = self._functions.load(session, function) if function else None
            call, args, kwargs = load_arguments(session, arguments, (), with_callable=function == 0)
            self._functions.share_with_initializer(session, function)
            call = call or loaded
            assert call is not None, "arguments without a callable name a function"
            is_own = call is authkey.use or call is client_program.describe or is_shipment(arguments)
            if function and not is_own:
                own = (session, self._functions.definition(session, function), arguments)
                runner = self._pass_on(session, _original(args) if call is inherit else own)
            if runner == session:
                call(*args, **kwargs)
            elif runner in self.broken:
                self.broken[session] = self.broken[runner]
                self._retry_at[session] = self._retry_at.get(runner, math.inf)
        except BaseException as error:
            self._functions.drop_found()
            self._fail(session, error)
        return runner

    def _pass_on(self, session: int, initializer: tuple[Any, ...]) -> int:
        """Keep the arguments of `inherit` for nested clients. Returns the session that runs them here."""
        # A task on an engine has no client.
        if "_isthmus" not in sys.modules:
            return session
        _lasting_tenant(session).initializer = initializer
        return self._runners.setdefault(initializer[0], session)

    def _fail(self, session: int, error: BaseException) -> None:
        self.broken.setdefault(session, describe(error))
        if any(
            isinstance(one, (OSError, MemoryError)) for one in (error, error.__cause__, error.__context__)
        ):
            self._retry_at.setdefault(session, time.monotonic() + RETRY_SECONDS)

    def may_work_now(self, session: int) -> bool:
        """Whether the failure was one that may have passed by now, such as a full disk."""
        return time.monotonic() >= self._retry_at.get(session, math.inf)

    def forget_session(self, session: int) -> None:
        """Drop the state of a session."""
        self.broken.pop(session, None)
        self._retry_at.pop(session, None)
        self._swift_functions = {key: one for key, one in self._swift_functions.items() if key[0] != session}
        self._runners = {owner: runner for owner, runner in self._runners.items() if runner != session}
