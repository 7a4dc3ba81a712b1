"""Remote functions, classes and methods of Ray as functions.

- A remote function or class that runs outside Ray must call `ray.init` before it uses Ray.
- For a remote function `f`, submitting `f.bind()` or `bag.map(f)` raises `TypeError`. So does passing a
  remote function or class to `map_batches` or joblib. A gang and a pipeline step accept a remote function.
- After `ray.init("ray://...")`, the first use of each reference or actor waits for one small Ray task. An
  actor method then cannot have `.options(...)`, and an actor handle is refused in calls that run outside Ray
  or outlive your program.
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from functools import partial
from typing import Any

from isthmus_bridge.base import gpus
from isthmus_bridge.engines.ray.private_names import RAY

__all__ = ["Body", "call_method"]

_calls: Counter[str] = Counter()
"""How often this executor has run each function that has a `max_calls`."""


class Body(partial):  # type: ignore[type-arg]
    """The function or class inside `ray.remote`, which may run outside of Ray."""

    variables: tuple[tuple[str, str], ...] = ()
    """Those of its `runtime_env`, unless Ray sets them."""
    max_calls = 0
    """After so many calls of the function, an executor is replaced; 0 for never."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Call it. Outside of Ray, its first use of Ray would start a cluster that is open to the network."""
        # In a driver, and on a node that Ray hosts, RAY_ADDRESS leads to the running cluster.
        if "ISTHMUS_ON_RAY" not in os.environ and os.environ.get("ISTHMUS_DRIVES") != "ray":
            hook = RAY.if_imported("auto_init_hook")
            if hook is None:
                os.environ["RAY_ENABLE_AUTO_CONNECT"] = "0"
            else:
                hook.enable_auto_connect = False
        os.environ.update(gpus.checked(dict(self.variables)))
        if self.max_calls and "_isthmus" in sys.modules:
            self._count_call()
        try:
            return super().__call__(*args, **kwargs)
        except Exception as error:
            if type(error).__name__ == "RaySystemError" and "has not been started" in str(error):
                # Ray's own advice is `ray.init()`, which would start that cluster.
                raise type(error)('this task runs outside of Ray: give it the option drives="ray"') from error
            raise

    def _count_call(self) -> None:
        from isthmus_bridge.executors import state

        name = f"{self.func.__module__}:{getattr(self.func, '__qualname__', '')}"
        _calls[name] += 1
        if _calls[name] >= self.max_calls:
            state.end_after_task()


def call_method(method: Any, /, *args: Any, **kwargs: Any) -> Any:
    """In a worker of Ray, call the method of one of its actors."""
    import ray

    try:
        return ray.get(method.remote(*args, **kwargs))
    except ray.exceptions.RayTaskError as error:
        raise error.cause from None
