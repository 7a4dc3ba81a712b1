"""The functions that analyse a hypergraph in tasks."""

from __future__ import annotations

import itertools
from typing import Literal, NamedTuple, get_args

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from isthmus_bridge.base import machine

from .._data import Counts, Csr, GraphData, Nodes
from .._files.numbering import number
from .._ids import Ids
from .._kernels import hypergraphs
from .._kernels.building import Repeats, build
from .._kernels.library import EdgeError
from .._notes import Note
from . import limits
from .data import DIRECTIONS, Direction, HypergraphData, Kind

Weights = Literal["absolute", "normalized"]


class Facts(NamedTuple):
    """What the client knows about a hypergraph."""

    edges: int
    nodes: int
    incidences: int
    network_type: str
    metadata: str | None
    #: The kinds whose ids Arrow cannot hold.
    labelled: list[Kind]


def facts(data: HypergraphData) -> Facts:
    """See `Facts`."""
    sizes = data.edges.ids.count, data.nodes.ids.count, len(data.members.targets)
    labelled = [kind for kind in get_args(Kind) if ids(data, kind).labels is not None]
    return Facts(*sizes, data.details.network_type, data.details.metadata, labelled)


def notes(data: HypergraphData) -> tuple[Note, ...]:
    """What its reader has said."""
    return data.details.notes


def ids(data: HypergraphData, kind: Kind) -> Ids:
    """The ids of the edges or of the nodes."""
    return data.seen_from(kind).edges.ids


def counts(data: HypergraphData, kind: Kind, direction: Direction | None) -> Counts:
    """The sizes of the edges, or the degrees of the nodes."""
    data = data.seen_from(kind)
    if direction is None:
        return np.diff(data.members.offsets)
    if data.details.directions is None:
        return np.zeros(data.edges.ids.count, np.int64)
    kept = data.details.directions == DIRECTIONS[direction]
    sizes = data.edges.ids.count, data.nodes.ids.count
    members, _ = hypergraphs.incidence_rows(data.edges.numbers[kept], data.nodes.numbers[kept], *sizes)
    return np.diff(members.offsets)


def components(data: HypergraphData, kind: Kind, s: int) -> Nodes:
    """The s-component of each edge or node."""
    data = data.seen_from(kind)
    return hypergraphs.s_components(data.members, data.memberships, s=s)


def _refuse_hub(data: HypergraphData, kind: Kind, is_weighted: bool) -> None:
    """The edges of one node are all joined for s = 1, which can fill any machine from a small file."""
    degrees = np.diff(data.memberships.offsets)
    most = int(degrees.max(initial=0))
    needed = most * (most - 1) * (12 if is_weighted else 4)
    if needed > machine.memory_bytes():
        hub = f"{'node' if kind == 'edges' else 'edge'} {data.nodes.ids.at(int(degrees.argmax()))!r}"
        raise MemoryError(
            f"the {hub} joins {most:,} {kind}, so the line graph needs at least {needed / 1e9:,.0f} GB, "
            "which is more than the worker has. Choose a greater s; `components` needs no line graph"
        )


def ranges(data: HypergraphData, kind: Kind, s: int, weights: Weights | None) -> list[range]:
    """The rows of the line graph, in ranges of about equal cost. There is at least one."""
    data = data.seen_from(kind)
    if s == 1:
        _refuse_hub(data, kind, weights is not None)
    steps = hypergraphs.overlap_work(data.members, data.memberships)
    count = min(max(int(steps[-1]) // limits.STEPS_PER_RANGE, 1), limits.RANGES_MAX)
    inner = np.unique(steps.searchsorted(np.arange(1, count) * (steps[-1] // count))).tolist()
    return list(itertools.starmap(range, itertools.pairwise([0, *inner, data.edges.ids.count])))


def line_rows(data: HypergraphData, kind: Kind, s: int, weights: Weights | None, rows: range) -> Csr:
    """One range of the line graph."""
    data = data.seen_from(kind)
    found = hypergraphs.line_graph_rows(data.members, data.memberships, rows, s=s, weighted=bool(weights))
    if weights == "normalized" and found.weights is not None:
        sizes = np.diff(data.members.offsets)
        smaller = np.minimum(sizes[found.sources() + rows.start], sizes[found.targets])
        np.divide(found.weights, smaller, out=found.weights)
    return found


def joined(data: HypergraphData, kind: Kind, *parts: Csr) -> GraphData:
    """The line graph of all its ranges."""
    rows = parts[0]
    if len(parts) > 1:
        degrees = np.concatenate([[0], *(np.diff(part.offsets) for part in parts)])
        weights = [part.weights for part in parts if part.weights is not None]
        targets = np.concatenate([part.targets for part in parts])
        rows = Csr(degrees.cumsum(), targets, np.concatenate(weights) if weights else None)
    return GraphData(rows, None, ids(data, kind).ascending)


def line_graph(data: HypergraphData, kind: Kind, s: int, weights: Weights | None, rows: range) -> GraphData:
    """A line graph that has only one range."""
    return joined(data, kind, line_rows(data, kind, s, weights, rows))


def _prefixed(prefix: str, known: Ids) -> pa.Array:
    text = pa.large_string()
    names = known.take().cast(text) if known.labels is None else pa.array(map(repr, known.labels), text)
    return pc.binary_join_element_wise(pa.scalar(prefix, text), names, pa.scalar(":", text))


def incidence_graph(data: HypergraphData, weighted: bool, repeats: Repeats | None) -> GraphData:
    """The bipartite graph of edges and nodes."""
    names, numbers = number([_prefixed("edge", data.edges.ids), _prefixed("node", data.nodes.ids)])
    rows, details = np.flatnonzero(data.is_incidence()), data.details
    edges, nodes = (
        numbers[data.edges.numbers[rows]],
        numbers[data.edges.ids.count :][data.nodes.numbers[rows]],
    )
    directed = details.network_type == "directed"
    sources, targets = edges, nodes
    if directed:
        directions = np.zeros(len(rows), np.int8) if details.directions is None else details.directions[rows]
        leaves, enters = directions != DIRECTIONS["tail"], directions != DIRECTIONS["head"]
        # For each incidence in turn, so that "first" and "last" mean the order of the records.
        used = np.column_stack([leaves, enters])
        sources, targets = np.column_stack([edges, nodes])[used], np.column_stack([nodes, edges])[used]
        rows = np.repeat(rows, used.sum(axis=1))
    weights = (
        np.nan_to_num(details.weights[rows], nan=1) if weighted and details.weights is not None else None
    )
    try:
        return GraphData(
            *build(sources, targets, weights, len(names), directed=directed, repeats=repeats), names
        )
    except EdgeError as error:
        raise type(error)(names[error.source].as_py(), names[error.target].as_py(), error.problem) from None
