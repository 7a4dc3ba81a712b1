"""Values that another engine holds, as arguments of calls that run on this engine.

A client pickles a future of Dask or an object reference of Ray in such a call as a *reference*. That contains
a text, which the backend finds without unpickling the arguments. The backend lets the engine provide the
value, and the worker puts it in the place of the reference.
"""

from __future__ import annotations

import contextlib
import io
import json
import re
import sys
import threading
from typing import TYPE_CHECKING, Any, NamedTuple

from isthmus_bridge.base.adapters import DASK, RAY
from isthmus_bridge.base.released_names import keep_released_names

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = [
    "RAY_STUBS",
    "Origin",
    "check_result",
    "cluster_in_ray",
    "found",
    "given",
    "handle_in_ray",
    "keys",
    "origin_of",
    "reduced",
    "value",
]

RAY_STUBS = "ray.util.client.common"
"""The module of the handles that a program has after `ray.init("ray://...")`."""
_TEXT = re.compile(rb"isthmus-reference:[0-9a-f]+;")
_RAY_CLASS = re.compile(rb"ObjectRef")


class Origin(NamedTuple):
    """Where a value is."""

    engine: str
    """The name of the engine: `dask` or `ray`."""
    cluster: str
    """The identity of the engine's cluster."""
    key: str
    """The `repr` of its key in Dask, or its pickled reference in Ray as hexadecimal digits."""


def reduced(engine: str, handle: Any) -> tuple[Any, ...]:
    """How a future of Dask or a reference of Ray is pickled. It must exist until the call has ended."""
    return value, (f"isthmus-reference:{json.dumps(origin_of(engine, handle)).encode().hex()};",)


def origin_of(engine: str, handle: Any) -> Origin:
    """Where the value of a future or a reference is."""
    if engine == "dask":
        return Origin("dask", DASK.scheduler_of(handle.client)["id"], repr(handle.key))
    return _origin_in_ray(handle)


def cluster_in_ray() -> str:
    """In a worker of Ray, the identity of its cluster."""
    return str(RAY.node_of(RAY.worker).cluster_id.hex())


def handle_in_ray(origin: Sequence[str]) -> Any:
    """In a worker of Ray, the reference itself."""
    import ray

    (key,) = keys({"": origin}, "ray", cluster_in_ray()).values()
    return ray.cloudpickle.loads(bytes.fromhex(key))


def _origin_in_ray(reference: Any) -> Origin:
    import ray

    worker, node = RAY.worker, RAY.place("node_of")[1].lstrip(".")
    # Raises if this release has no such field.
    RAY.node_of(worker)

    # As a local function, it reaches workers of Ray that lack isthmus.
    def describe(boxed: list[Any]) -> tuple[str, str]:
        if not worker.global_worker.connected:
            raise TypeError(f"this process is not connected to the Ray that has {boxed[0]!r}")
        # Ray would keep a value for ever if its reference was pickled in the usual way.
        context = worker.global_worker.get_serialization_context()
        context.set_in_band_serialization()
        try:
            data = ray.cloudpickle.dumps(boxed[0])
        finally:
            context.set_out_of_band_serialization()
            context.get_and_clear_contained_object_refs()
        return getattr(worker, node).cluster_id.hex(), data.hex()

    if type(reference).__module__ != RAY_STUBS:
        return Origin("ray", *describe([reference]))
    known = vars(reference)
    if "isthmus_origin" not in known:
        # Only the cluster has the real handle. In a list, Ray neither waits for its value nor fetches it.
        answer = ray.remote(num_cpus=0)(describe).remote([reference])
        known["isthmus_origin"] = ray.get(answer)
    return Origin("ray", *known["isthmus_origin"])


def check_result(result: Any, pickled: Any) -> None:
    """Raise `NotSerializableError` if a task's result contains an object reference of Ray.

    Its pickle has no owner, so `ray.get` would wait for ever.
    """
    reference: Any = getattr(sys.modules.get("ray"), "ObjectRef", None)
    if reference is None or not _RAY_CLASS.search(pickled):
        return
    import cloudpickle

    from isthmus_bridge.tasks.results import NotSerializableError

    seen = []

    class Search(cloudpickle.Pickler):  # type: ignore[misc]
        def persistent_id(self, one: Any) -> None:
            if isinstance(one, reference):
                seen.append(one)

    with contextlib.suppress(Exception):
        Search(io.BytesIO(), 5, buffer_callback=lambda _: None).dump(result)
    if seen:
        raise NotSerializableError(
            f"the result contains {seen[0]!r}, which is only valid inside Ray: return its value, "
            "ray.get(reference)"
        )


def found(arguments: Any) -> dict[str, Origin]:
    """The references in pickled arguments, by their texts."""
    texts = {text.decode() for text in _TEXT.findall(arguments)}
    return {text: Origin(*json.loads(bytes.fromhex(text.partition(":")[2][:-1]))) for text in texts}


def keys(origins: Mapping[str, Sequence[str]], engine: str, cluster: str) -> dict[str, str]:
    """The keys of the values that this engine has, by the texts of their references.

    Raises `LookupError` if one of them is in another cluster.
    """
    own = {}
    for text, (name, place, key) in origins.items():
        if name == engine and place != cluster:
            raise LookupError(
                f"an argument is a value of another {engine.capitalize()} cluster than the one that runs the "
                'task: pass the value itself, or say backend="native" to have it copied'
            )
        if name == engine:
            own[text] = key
    return own


class _Given(threading.local):
    values: dict[str, Any] | None = None


given = _Given()
"""The values that the engine has provided for the call that this thread runs, by the texts of references."""


def value(text: str) -> Any:
    """Return the value of a reference. A reference calls this when it is unpickled."""
    if given.values is None or text not in given.values:
        (origin,) = found(text.encode()).values()
        raise LookupError(
            f"an argument is a value of {origin.engine.capitalize()}, which only tasks with the option "
            f"backend={origin.engine!r} can use"
        )
    return given.values[text]


keep_released_names(__name__)
