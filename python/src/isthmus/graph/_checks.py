"""Checks of arguments that name nodes. They fail before any task is submitted."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any

import numpy as np

from .._native.checks import number
from ._data import Counts, Floats, Nodes
from ._ids import Ids


def sources(ids: Ids, given: Any) -> Nodes:
    """One node or more."""
    found = ids.numbers(given)
    if not len(found):
        raise ValueError("there is no source: give at least one node")
    return found


def _is_mapping(given: Any) -> bool:
    """A series of pandas is not registered as one."""
    return callable(getattr(given, "items", None))


def restarts(ids: Ids, given: Any) -> tuple[Nodes, Floats]:
    """The nodes and weights of a personalization: a mapping, or nodes that count equally."""
    if _is_mapping(given) and not isinstance(given, Mapping):
        raise TypeError("a series may hold ids or their weights: pass its `tolist()` or its `to_dict()`")
    if isinstance(given, Mapping):
        pairs = dict(given.items())
        nodes = ids.numbers(list(pairs))
        weights = np.array([number(f"the personalization of {n!r}", w) for n, w in pairs.items()], np.float64)
    else:
        nodes = np.unique(ids.numbers(given))
        weights = np.ones(len(nodes))
    if not 0 < weights.sum() < math.inf:
        raise ValueError("personalization needs a node with a weight above 0, and finite weights")
    return nodes, weights


def partition(ids: Ids, given: Any) -> Counts:
    """The community of each node, from a mapping of nodes to communities or from collections of nodes."""
    if _is_mapping(given):
        pairs, known = dict(given.items()), dict[Any, int]()
        members, communities = list(pairs), [known.setdefault(name, len(known)) for name in pairs.values()]
    else:
        groups = list(given) if isinstance(given, Iterable) else [given]
        if any(isinstance(group, str) or not isinstance(group, Iterable) for group in groups):
            raise TypeError("a partition is a mapping from nodes to communities, or a list of sets of nodes")
        groups = [list(group) for group in groups]
        members = [node for group in groups for node in group]
        communities = [place for place, group in enumerate(groups) for _ in group]
    nodes = ids.numbers(members)
    times = np.bincount(nodes, minlength=ids.count)
    for wrong in np.flatnonzero(times != 1)[:1]:
        raise ValueError(f"the node {ids.at(int(wrong))!r} is in {times[wrong]} communities, not in one")
    found = np.empty(ids.count, np.int64)
    found[nodes] = communities
    return found
