"""The futures and other handles of Dask in calls; see `_values.pickling.handles.OfEngine`."""

from __future__ import annotations

from typing import Any, Final

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.tasks.references import Origin

CLASSES: Final = (
    ("distributed.client", "Future", True),
    ("distributed.actor", "Actor", False),
    ("distributed.event", "Event", False),
    ("distributed.lock", "Lock", False),
    ("distributed.queues", "Queue", False),
    ("distributed.semaphore", "Semaphore", False),
    ("distributed.variable", "Variable", False),
)


def is_connected(handle: Any) -> bool:
    return bool(handle.client)


def origin_of(handle: Any) -> Origin:
    return Origin("dask", DASK.scheduler_of(handle.client)["id"], repr(handle.key))


def value_of(handle: Any) -> Any:
    return handle.result()


def cause_of(error: Exception) -> BaseException:
    return error
