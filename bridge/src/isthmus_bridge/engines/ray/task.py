"""The Ray task that runs a group of calls on a worker, and its keys in Ray's store.

Ray cannot cancel a task only if it has not started, and it reports a task that it interrupts as cancelled
even if all its calls have ended. So two keys in Ray's store decide. A worker writes the *claim* of a group
and then reads its *order*; this backend writes the order and then reads the claim. At least one of them sees
the other's key: either the calls do not start, or they are known to have started.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from isthmus_bridge.backends.carrying import boot_text
from isthmus_bridge.engines.ray.private_names import RAY

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["function", "key_prefix"]

GROUPS_PER_PREFIX = 256
"""So many groups have their keys under one prefix, which a single request deletes."""

_WORKER_TEXT = """
def provided(package, origins):
    import ray

    if install(*package):
        return None
    references = importlib.import_module("isthmus_bridge.engines.ray.references")
    keys = references.keys(origins, "ray", references.cluster_in_ray())
    found = [ray.cloudpickle.loads(bytes.fromhex(key)) for key in keys.values()]
    return dict(zip(keys, ray.get(found)))

def run_group(package, signals, begun_seconds, name, prefix, data, origins, replies, *buffers):
    import pickle
    import threading
    import ray
    from ray.exceptions import RayError, RayTaskError

    def ask(name):
        from isthmus_bridge.backends.remote import Order
        told = kv_get(f"{prefix}order:{name}".encode())
        return Order(*map(frozenset, pickle.loads(told))) if told else Order()

    try:
        replies = list(map(pickle.loads, ray.get(replies)))
    except RayError:
        return None
    begun = ("isthmus-begun:" + name).encode()
    timer = threading.Timer(begun_seconds, kv_put, (begun, b""))
    timer.daemon = True
    if begun_seconds:
        timer.start()
    else:
        timer.run()
    try:
        given = provided(package, origins) if origins else None
        kv_put(f"{prefix}claim:{name}".encode(), b"")
        reply = run(*package, name, (data, list(buffers)), signals, ask, given=given, replies=replies)
    except (LookupError, RayTaskError) as error:
        # An argument is a value of another cluster, or of a task that has failed.
        remote = importlib.import_module("isthmus_bridge.backends.remote")
        reply = remote.failure(getattr(error, "cause", error))
    finally:
        if timer.finished.is_set():
            kv_del(begun)
        timer.cancel()
    # Return bytes: Ray's client server reads the reply, and could not serialise the buffers of its store
    # again.
    return reply if isinstance(reply, str) else pickle.dumps(reply, 5)
"""


def function() -> Callable[..., Any]:
    """The function of the task, for Ray's `remote`."""
    # Create it in a module that workers cannot import, so that it is pickled by value.
    space: dict[str, Any] = {"__name__": "__main__"}
    # It uses these before it has installed this package.
    space |= {"kv_get": RAY.kv_get, "kv_put": RAY.kv_put, "kv_del": RAY.kv_del}
    exec(boot_text() + _WORKER_TEXT, space)
    return space["run_group"]  # type: ignore[no-any-return]


def key_prefix(name: str) -> str:
    """The prefix of the claim and the order of a group."""
    backend, _, number = name.rpartition("-")
    return f"isthmus-groups:{backend}:{int(number) // GROUPS_PER_PREFIX}:"
