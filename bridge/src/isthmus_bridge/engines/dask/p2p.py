"""Runs the nodes of Dask's peer-to-peer shuffle without its workers.

Such a node gives its rows to a plugin of its worker, or takes them from it. Here it gets an object in the
place of that plugin, which returns them as the pieces of `shuffle`.
"""

from __future__ import annotations

import contextlib
import itertools
from importlib import import_module
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from isthmus_bridge.engines.dask import shuffle
from isthmus_bridge.engines.dask.private_names import DASK

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["run"]


class _Plugin:
    def __init__(self, specs: dict[str, Any]) -> None:
        self._specs = specs

    def add_partition(self, data: Any, partition_id: Any, id: str) -> Any:  # noqa: A002 - Dask's keyword
        """Divide an input. The piece of an array is a list of blocks with their places in the output."""
        spec = self._specs[id]
        if hasattr(spec, "column"):
            return shuffle.split(data, spec.column, spec.output_partitions)
        axes = DASK.split_axes(spec.old, spec.new)
        pieces: dict[Any, list[Any]] = {}
        for splits in itertools.product(*(axis[at] for axis, at in zip(axes, partition_id, strict=True))):
            output, place, slices = zip(*splits, strict=True)
            pieces.setdefault(output, []).append((place, data[slices]))
        return pieces

    def get_output_partition(self, name: str, store: shuffle.Store, output: Any) -> Any:
        """Put an output together. `store` is in the place of the value of the barrier."""
        spec, found = self._specs[name], store.get(output)
        if hasattr(spec, "column"):
            frame = found if len(found) else spec.meta.copy()
            return frame.drop(columns=spec.column) if spec.drop_column else frame
        shape = [last + 1 for last in max(place for place, _ in found)]
        blocks = import_module("numpy").empty(shape, dtype=object)
        for place, block in found:
            blocks[place] = block
        return import_module("dask.array.core").concatenate3(blocks.tolist())


@contextlib.contextmanager
def _as_worker(worker: Any) -> Iterator[None]:
    """Let `distributed.get_worker` return this, in this thread."""
    with contextlib.ExitStack() as stack:
        if variable := DASK.worker_variable_of(import_module("distributed.worker"), None):
            stack.callback(variable.reset, variable.set(worker))
        else:
            set_state = import_module("distributed.utils").set_thread_state
            stack.enter_context(set_state(execution_state={"worker": worker}))
        yield


def run(node: Any, specs: dict[str, Any], keys: list[Any], *values: Any) -> Any:
    """Run a node that takes part in the shuffles with these specifications, on these inputs."""
    with _as_worker(SimpleNamespace(plugins={"shuffle": _Plugin(specs)})):
        return node(dict(zip(keys, values, strict=True)))
