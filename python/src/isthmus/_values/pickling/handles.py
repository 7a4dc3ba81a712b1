"""Notices the futures, references and other handles of Dask and Ray while a call is pickled.

So they are found at any depth, and calls without them pay nothing. Whoever gets `HandleError` pickles the
call again inside a `Tie`; see `_tasks.ties.values`.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from isthmus_bridge.base.adapters import RAY
from isthmus_bridge.base.released_names import keep_released_names
from isthmus_bridge.pickles import arrays

from ...errors import IsthmusError
from .packing import PROTOCOL, is_packing

#: Each class with its module, its engine, and whether it stands for a value.
_CLASSES: Final = (
    ("distributed.client", "Future", "dask", True),
    ("distributed.actor", "Actor", "dask", False),
    ("distributed.event", "Event", "dask", False),
    ("distributed.lock", "Lock", "dask", False),
    ("distributed.queues", "Queue", "dask", False),
    ("distributed.semaphore", "Semaphore", "dask", False),
    ("distributed.variable", "Variable", "dask", False),
    ("ray", "ObjectRef", "ray", True),
    ("ray.util.client.common", "ClientObjectRef", "ray", True),
    ("ray.actor", "ActorHandle", "ray", False),
    ("ray.util.client.common", "ClientActorHandle", "ray", False),
    ("ray.util.client.common", "ClientRemoteMethod", "ray", False),
    # Each remote class has a type of its own, but all contain this.
    (*RAY.place("ActorClassMetadata"), "ray", False),
    ("ray.remote_function", "RemoteFunction", "ray", False),
)


class HandleError(IsthmusError, TypeError):
    """A call contains an object of an engine."""


class _Thread(threading.local):
    reduce: Callable[[str, bool, Any], Any] | None = None


current: Final = _Thread()


@contextmanager
def reduced_by(reduce: Callable[[str, bool, Any], Any]) -> Iterator[None]:
    """Let this function pickle handles. It gets the engine, whether it stands for a value, and the handle."""
    outer, current.reduce = current.reduce, reduce
    try:
        yield
    finally:
        current.reduce = outer


def _reduce(engine: str, is_value: bool, handle: Any) -> Any:
    if current.reduce is not None:
        return current.reduce(engine, is_value, handle)
    if is_packing():
        raise HandleError(f"{handle!r} belongs to {engine.capitalize()}, and cannot be used here")
    return handle.__reduce_ex__(PROTOCOL)


def _reducers() -> dict[Any, Callable[[Any], Any]]:
    return {
        getattr(sys.modules.get(module), name, None): partial(_reduce, engine, is_value)
        for module, name, engine, is_value in _CLASSES
    }


arrays.more_reducers.append(_reducers)


keep_released_names(__name__)
