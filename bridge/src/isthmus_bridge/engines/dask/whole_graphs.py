"""A whole graph as one call. It runs in a worker of Dask, hands the graph to its scheduler, and waits."""

from __future__ import annotations

import contextlib
import threading
from importlib import import_module
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.released_names import released_name
from isthmus_bridge.tasks import references
from isthmus_bridge.tasks.graphs import taken

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["MARK", "compute", "is_graph"]

MARK = "isthmus-whole-graph"
"""Under this key, the backend gives a call the resources of its address."""
_MODULE_NAMES = __name__.encode(), released_name(__name__).encode()
"""How calls name this module. Stored calls may have the second name."""
_ARRIVAL_SECONDS = 5.0
"""How long after this call a persisted collection may reach Dask's scheduler."""
_WAIT_SECONDS = 0.1
"""A thread that waits gets the exception that stops it only afterwards."""

#: Nodes by their keys, with their annotations.
Layer = tuple[dict[Any, Any], dict[str, Any]]


def is_graph(call: Any) -> bool:
    """Whether this call of a backend is one of `compute`, which needs a task of Dask to itself."""
    start = b"" if call.function is None else bytes(call.function.definition[1][:64])
    return any(name in start for name in _MODULE_NAMES)


def compute(layers: list[Layer], keys: list[Any], held: Mapping[Any, Sequence[str]], form: str) -> Any:
    """The "values" of the keys, the "value" of the only one, or their "outcomes" for `tasks.graphs.taken`.

    `held` has the origins of the values that Dask has already.
    """
    outcomes = _outcomes(layers, keys, held, raises=form != "outcomes")
    if form == "outcomes":
        return outcomes
    values = [taken(outcomes, index) for index in range(len(keys))]
    return values[0] if form == "value" else values


def _outcomes(
    layers: list[Layer], keys: list[Any], held: Mapping[Any, Sequence[str]], *, raises: bool
) -> list[tuple[Any, BaseException | None]]:
    resources = (references.given.values or {}).get(MARK)
    if resources is None:
        # Dask is away, and the call has fallen back to another backend.
        nodes = {key: node for layer, _ in layers for key, node in layer.items()}
        return [(value, None) for value in import_module("dask").get(nodes, keys)]
    client = import_module("distributed").get_client()
    if held:
        references.keys(held, "dask", client.scheduler_info()["id"])
        if not client.sync(client.scheduler.isthmus_await, keys=list(held), seconds=_ARRIVAL_SECONDS):
            raise LookupError("the collection has a part that Dask no longer has")
    futures = client.get(_graph(client, layers, resources), keys, sync=False)
    try:
        _wait(futures, raises=raises)
        good = [one for one in futures if one.status != "error"]
        values = dict(zip((one.key for one in good), client.gather(good), strict=True))
        return [(values[one.key], None) if one.key in values else (None, one.exception()) for one in futures]
    finally:
        # Dask drops the tasks that nobody else needs.
        for future in futures:
            with contextlib.suppress(Exception):
                future.release()


def _graph(client: Any, layers: list[Layer], resources: dict[str, float]) -> Any:
    dask: Any = import_module("dask.highlevelgraph")
    made: dict[str, Any] = {}
    workers = None
    for nodes, notes in layers:
        if asked := resources | notes.get("resources", {}):
            notes["resources"] = asked
            workers = workers or client.sync(client.scheduler.isthmus_resources)
            # Dask would keep such a task for ever.
            if not any(all(one.get(name, 0) >= asked[name] for name in asked) for one in workers):
                raise ValueError(
                    f"a node needs the resources {asked}, which no worker of Dask has: ask for less"
                )
        made[str(len(made))] = dask.MaterializedLayer(nodes, annotations=notes)
    return dask.HighLevelGraph(made, {name: set() for name in made})


def _wait(futures: list[Any], *, raises: bool) -> None:
    changed = threading.Event()
    for future in futures:
        future.add_done_callback(lambda _: changed.set())
    while futures:
        changed.wait(_WAIT_SECONDS)
        changed.clear()
        waiting = [one for one in futures if one.status in {"pending", "lost"}]
        for future in futures:
            if raises and future.status == "error":
                future.result()
        futures = waiting
