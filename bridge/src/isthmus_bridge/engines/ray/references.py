"""The object references of Ray in the arguments and results of calls; see `tasks.references`."""

from __future__ import annotations

import contextlib
import io
import re
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.engines.ray.private_names import RAY
from isthmus_bridge.tasks.references import Origin, keys

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["check_result", "cluster_in_ray", "handle_of", "origin_of"]

_STUBS = "ray.util.client.common"
"""The module of the handles that a program has after `ray.init("ray://...")`."""
_RAY_CLASS = re.compile(rb"ObjectRef")


def cluster_in_ray() -> str:
    """In a worker of Ray, the identity of its cluster."""
    return str(RAY.node_of(RAY.worker).cluster_id.hex())


def handle_of(origin: Sequence[str]) -> Any:
    """In a worker of Ray, the reference itself."""
    import ray

    (key,) = keys({"": origin}, "ray", cluster_in_ray()).values()
    return ray.cloudpickle.loads(bytes.fromhex(key))


def origin_of(reference: Any) -> Origin:
    """Where the value of a reference is."""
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

    if type(reference).__module__ != _STUBS:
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
