"""The annotations of Dask (`dask.annotate`) as the options of tasks.

Priorities beyond 10 or -10 are ranked into ten levels for each sign. Options of a view take precedence. A
graph with annotated layers is not optimized, because fusing would lose the annotations.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from functools import cached_property
from typing import Any, Final

from isthmus_bridge.engines.dask.private_names import DASK

from ..._base import limits
from ...options import TaskOptions

#: These name parts of a Dask cluster, so they mean nothing elsewhere.
_OF_CLUSTER: Final = ("workers", "allow_other_workers", "executor")
#: All that Dask's scheduler acts on.
_KNOWN: Final = ("retries", "priority", "resources", *_OF_CLUSTER)
_RESOURCES: Final = {"GPU": "gpu", "MEMORY": "memory"}


class Annotations:
    """Those of a graph's layers, over those that are in effect now and the keywords of `compute`."""

    def __init__(self, graph: Any, keywords: Mapping[str, Any]) -> None:
        dask = sys.modules.get("dask.base")
        self._of_all = _known({**(dask.get_annotations() if dask else {}), **keywords})
        self._by_key: dict[Any, dict[str, Any]] = {}
        layers = _layers(graph)
        for layer in layers:
            if known := _known(layer.annotations or {}):
                self._by_key.update(dict.fromkeys(layer, known))
        #: What to compute. Dask's optimizers would fuse nodes, and drop their annotations.
        self.graph = {key: node for one in layers for key, node in one.items()} if self._by_key else graph
        #: The keys of all nodes, for priorities that are functions of them.
        self.keys: Any = ()

    def __bool__(self) -> bool:
        return bool(self._of_all or self._by_key)

    def of(self, key: Any) -> dict[str, Any]:
        """Those of one node, in Dask's form."""
        found = self._of_all | self._by_key.get(key, {})
        return _known({name: value(key) if callable(value) else value for name, value in found.items()})

    @property
    def of_cluster(self) -> list[str]:
        """The names of those that only Dask can honour."""
        return sorted(
            {name for one in (self._of_all, *self._by_key.values()) for name in one} & {*_OF_CLUSTER}
        )

    def options(self, key: Any) -> TaskOptions:
        """Those of one node, as options."""
        found = self.of(key)
        resources = {_RESOURCES.get(name, name): one for name, one in found.get("resources", {}).items()}
        if isinstance(resources.get("memory"), float):
            resources["memory"] = int(resources["memory"])
        priority = self._priorities[found["priority"]] if "priority" in found else None
        return TaskOptions(retries=found.get("retries"), priority=priority, resources=resources or None)

    @cached_property
    def _priorities(self) -> dict[Any, int]:
        """Dask's priorities are any numbers. If they do not fit, their ranks keep their signs and order."""
        most = limits.PRIORITY_MAX
        used = {self.of(key).get("priority", 0) for key in self.keys}
        if all(one in range(-most, most + 1) for one in used):
            return {one: int(one) for one in used}
        ranks = {0: 0}
        for sign in (-1, 1):
            side = sorted((one for one in used if one * sign > 0), key=abs)
            ranks |= {one: sign * -(-most * rank // len(side)) for rank, one in enumerate(side, 1)}
        return ranks


def _known(annotations: Mapping[str, Any]) -> dict[str, Any]:
    return {name: annotations[name] for name in _KNOWN if annotations.get(name) is not None}


def _layers(graph: Any) -> list[Any]:
    """All layers of a graph before its optimization. None for a data frame, which has no annotations."""
    kinds = {kind.__name__ for kind in type(graph).__mro__}
    if "HighLevelGraph" in kinds:
        return list(graph.layers.values())
    if "HLGExpr" in kinds:
        return _layers(graph.hlg)
    if DASK.place("HLGExprSequence")[1] in kinds:
        return [layer for one in graph.operands for layer in _layers(one)]
    return _layers(graph.dask) if kinds & {"Array", "Bag", "Delayed", "Item"} else []
