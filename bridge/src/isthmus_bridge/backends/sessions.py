"""The functions, initializers and globals of each client in a worker process of an engine."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from isthmus_bridge.backends import requirements
from isthmus_bridge.backends.process_settings import Changes, keeper
from isthmus_bridge.pickles.namespaces import loading
from isthmus_bridge.runtime import stale_imports
from isthmus_bridge.runtime.shipping.sessions import tenants
from isthmus_bridge.tasks.calls import Functions, load_arguments
from isthmus_bridge.tasks.setup import Setups

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from isthmus_bridge.backends.base import Function
    from isthmus_bridge.tasks.calls import Payload
    from isthmus_bridge.tasks.errors import Failure

__all__ = ["Session", "sessions"]

FUNCTIONS_MAX = 1_024
"""Loaded functions of one session. Beyond this, the oldest is dropped and loaded again if needed."""
SESSIONS_MAX = 64
"""Sessions that are kept.

Engines do not report the end of a session, so the least recently used one is dropped.
"""


class Session:
    """The state of one client in this process."""

    def __init__(self, number: int, functions: Functions, setups: Setups) -> None:
        self._number = number
        self._functions = functions
        self._setups = setups
        self._defined: dict[bytes, int] = {}
        self._prepared = 0
        """The number of initializers that have run."""
        self._changes = Changes()
        """The settings of the process that they have changed."""

    def prepare(self, setups: Sequence[tuple[Function | None, Payload]]) -> Failure | None:
        """Run new initializers, and give the process the settings that the earlier ones left.

        Returns the failure of an initializer, which prevents all calls of the session.
        """
        keeper.use(self._changes)
        for function, arguments in setups[self._prepared :]:
            self._prepared += 1
            with keeper.recording(self._changes):
                self._setups.run(self._number, self._define(function), arguments)
        return self._setups.broken.get(self._number)

    def load(
        self, function: Function | None, arguments: Payload, values: Sequence[Payload]
    ) -> tuple[Callable[..., Any], Sequence[Any], dict[str, Any]]:
        """Load the function and the arguments of a call. Raises `FunctionError` or `ArgumentsError`."""
        try:
            return self._load(function, arguments, values)
        except Exception as error:
            if not stale_imports.may_load_now(error):
                raise
        return self._load(function, arguments, values)

    def _load(
        self, function: Function | None, arguments: Payload, values: Sequence[Payload]
    ) -> tuple[Callable[..., Any], Sequence[Any], dict[str, Any]]:
        number, functions = self._number, self._functions
        try:
            call = functions.load(number, self._define(function)) if function else None
            carried, args, kwargs = load_arguments(number, arguments, values, with_callable=call is None)
            if loading.found:
                functions.share()
        except BaseException:
            functions.drop_found()
            raise
        call = call or carried
        assert call is not None, "arguments without a callable name a function"
        return call, args, kwargs

    def _define(self, function: Function | None) -> int:
        """The local number of a function; 0 for None."""
        if function is None:
            return 0
        found = self._defined.get(function.digest)
        if found is None:
            if len(self._defined) >= FUNCTIONS_MAX:
                self._functions.forget(self._number, self._defined.pop(next(iter(self._defined))))
            found = self._defined[function.digest] = int.from_bytes(function.digest, "little") + 1
            self._functions.define(self._number, found, function.definition)
        return found


class Sessions:
    """All sessions of this process."""

    def __init__(self) -> None:
        self._functions = Functions()
        self._setups = Setups(self._functions)
        self._sessions: dict[int, Session] = {}

    def get(self, number: int) -> Session:
        """Return the session with this number, and mark it as the most recently used one."""
        found = self._sessions.pop(number, None) or Session(number, self._functions, self._setups)
        self._sessions[number] = found
        if len(self._sessions) > SESSIONS_MAX:
            self.forget(next(iter(self._sessions)))
        return found

    def forget(self, number: int) -> None:
        """Drop a session. Its next call begins with the initializers."""
        self._sessions.pop(number, None)
        self._functions.forget_session(number)
        self._setups.forget_session(number)


sessions = Sessions()
tenants.check_packages = requirements.check
