"""Remote functions, classes and methods of Ray as functions."""

from __future__ import annotations

import os
from functools import partial
from typing import Any

from isthmus_bridge.adapters import RAY

__all__ = ["Body", "call_method"]


class Body(partial):  # type: ignore[type-arg]
    """The function or class inside `ray.remote`, which may run outside of Ray."""

    variables: tuple[tuple[str, str], ...] = ()
    """Those of its `runtime_env`, unless Ray sets them."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Call it. Outside of Ray, its first use of Ray would start a cluster that is open to the network."""
        hook = RAY.if_imported("auto_init_hook")
        if hook is None:
            os.environ["RAY_ENABLE_AUTO_CONNECT"] = "0"
        else:
            hook.enable_auto_connect = False
        os.environ.update(self.variables)
        return super().__call__(*args, **kwargs)


def call_method(method: Any, /, *args: Any, **kwargs: Any) -> Any:
    """In a worker of Ray, call the method of one of its actors."""
    import ray

    try:
        return ray.get(method.remote(*args, **kwargs))
    except ray.exceptions.RayTaskError as error:
        raise error.cause from None
