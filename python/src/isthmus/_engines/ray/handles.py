"""The references and other handles of Ray in calls; see `_values.pickling.handles.OfEngine`."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from isthmus_bridge.engines.ray import references
from isthmus_bridge.engines.ray.private_names import RAY
from isthmus_bridge.tasks.references import Origin, handle_in_ray

CLASSES: Final = (
    ("ray", "ObjectRef", True),
    ("ray.util.client.common", "ClientObjectRef", True),
    ("ray.actor", "ActorHandle", False),
    ("ray.util.client.common", "ClientActorHandle", False),
    ("ray.util.client.common", "ClientRemoteMethod", False),
    # Each remote class has a type of its own, but all contain this.
    (*RAY.place("ActorClassMetadata"), False),
    ("ray.remote_function", "RemoteFunction", False),
)


def is_connected(handle: Any) -> bool:  # noqa: ARG001 - a process has one connection for all handles
    return bool(sys.modules["ray"].is_initialized())


def origin_of(handle: Any) -> Origin:
    return references.origin_of(handle)


def value_of(handle: Any) -> Any:
    return sys.modules["ray"].get(handle)


def cause_of(error: Exception) -> BaseException:
    return getattr(error, "cause", error)


class _Reduced:
    """Is pickled as the function says."""

    def __init__(self, reduce: Callable[[], Any]) -> None:
        self._reducer = reduce

    def __reduce__(self) -> Any:
        return self._reducer()


def remote_call(
    function: Any, args: tuple[Any, ...], kwargs: dict[str, Any], as_value: Callable[[Any], Any]
) -> tuple[Any, Any, Any]:
    """What to pickle for a remote function. As in Ray, it gets values only for its direct arguments."""

    def marked(one: Any) -> Any:
        is_reference = isinstance(one, sys.modules["ray"].ObjectRef)
        return _Reduced(partial(as_value, one)) if is_reference else one

    bare = type(function)(function.func)
    bare.variables = function.variables
    named = {name: marked(one) for name, one in (function.keywords | kwargs).items()}
    return bare, tuple(map(marked, function.args + args)), named


def own_form(handle: Any, tie: Callable[[str, str], None], *, stays_reference: bool) -> Any:
    """How to pickle a handle that only Ray can load; None for the others.

    `tie` ties the call to Ray. If it cannot, it raises with the reason and the cure that it is given.
    """
    kind = type(handle).__name__
    if stays_reference:
        tie("a remote function gets {!r} as a reference", "make it an argument of its own")
    elif kind == "ClientActorHandle":
        tie("the call contains {!r}", "call the actor from this program")
    elif kind == "ClientRemoteMethod":
        return getattr, (RAY.actor_of(handle), RAY.method_name_of(handle))
    else:
        return None
    return handle_in_ray, (tuple(origin_of(handle)),)
