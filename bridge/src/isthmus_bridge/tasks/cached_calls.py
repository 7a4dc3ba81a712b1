"""The callable that a client sends in place of a function with the option `cache`.

Workers of engines get this module but not the package `cached`, so that is imported only after the check.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from isthmus_bridge.runtime import engine_calls
from isthmus_bridge.tasks.cached_plans import Plan

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["CachedFunction", "Plan", "cached"]


def cached(value: Any) -> Any:
    """Return the argument. In listings, this is the function of a call that a client has answered."""
    return value


class CachedFunction:
    """Returns the stored result of a call, or makes the call and stores its result."""

    __slots__ = ("_detailed", "_run", "function", "plan")

    def __init__(self, function: Callable[..., Any], plan: Plan) -> None:
        self.function = function
        self.plan = plan
        self._run: Callable[..., Any] | None = None
        self._detailed: Callable[[Any], Any] | None = None

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Make the call in an executor."""
        if self._run is None:
            engine_calls.require_native("the option cache")
            from isthmus_bridge.tasks.cached.running import Runner

            runner = Runner(self.function, self.plan)
            self._detailed, self._run = runner.detailed, runner.run
        return self._run(args, kwargs)

    def isthmus_chunk(self, chunk: Any) -> Any:
        """The value of a chunk of `map`, whose calls have no outcomes to carry a detail."""
        return chunk if self._detailed is None else self._detailed(chunk)

    def __reduce__(self) -> tuple[Any, ...]:
        return CachedFunction, (self.function, self.plan)

    def __repr__(self) -> str:
        """Errors about the result name the function with this."""
        return str(getattr(self.function, "__qualname__", self.function))
