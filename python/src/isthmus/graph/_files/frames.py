"""Makes a graph from edges in this process."""

from __future__ import annotations

import operator
import os
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa

from .._clients import resolve
from .._tasks.stored import view_for
from ..graph import Graph
from .assembly import assemble, check_repeats
from .columns import Wanted, choose, shown
from .numbering import numbered
from .typed import BadValue, check_alike, ids_of, rows_of

if TYPE_CHECKING:
    from ...client import Client
    from .._kernels.building import Repeats


class _Frame(NamedTuple):
    names: list[str] | None
    width: int
    column: Callable[[int], Any]


def _is_column(value: object) -> bool:
    return isinstance(value, (pa.Array, pa.ChunkedArray)) or hasattr(value, "dtype")


def _named(labels: Iterable[Any], column: Callable[[int], Any]) -> _Frame:
    names = list(labels)
    # A pandas frame that was made without names has the labels 0, 1, …
    return _Frame(None if names == list(range(len(names))) else list(map(str, names)), len(names), column)


def _of_array(edges: Any) -> _Frame:
    if edges.dtype.names:
        return _named(edges.dtype.names, lambda place: edges[edges.dtype.names[place]])
    if edges.shape == (0,):
        return _Frame(None, 0, edges.__getitem__)
    if edges.ndim != 2:
        raise ValueError(f"an array of edges has a row for each, not the shape {edges.shape}")
    return _Frame(None, edges.shape[1], lambda place: edges[:, place])


def _of_rows(edges: Iterable[Any]) -> _Frame:
    rows = list(edges)
    if not rows:
        return _Frame(None, 0, rows.__getitem__)
    if isinstance(rows[0], Mapping):
        keys = list(dict.fromkeys(key for row in rows for key in row))
        return _named(keys, lambda place: [row.get(keys[place]) for row in rows])
    if not set(map(type, rows)) <= {tuple, list} or len(set(map(len, rows))) > 1:
        for place, row in enumerate(rows):
            if not isinstance(row, (tuple, list, np.ndarray)):
                raise BadValue(place, f"{shown(row)} is not an edge, such as (1, 2) or (1, 2, 0.5)")
            if len(row) != len(rows[0]):
                raise BadValue(place, f"the edge {shown(row)} has another length than {shown(rows[0])}")
    return _Frame(None, len(rows[0]), lambda place: list(map(operator.itemgetter(place), rows)))


def _frame(edges: Any) -> _Frame:
    if isinstance(edges, (str, bytes, os.PathLike)):
        raise TypeError("from_edges takes a table or a list of edges. For a file, use isthmus.graph.read")
    if hasattr(edges, "adj") and hasattr(edges, "is_directed"):
        raise TypeError("for a graph of networkx, use isthmus.graph.from_networkx")
    if hasattr(edges, "tocoo"):
        raise TypeError("for a sparse matrix m, give the columns of m.tocoo(): (row, col, data)")
    if hasattr(edges, "collect_schema") and hasattr(edges, "collect"):
        edges = edges.collect()
    if hasattr(edges, "iloc") and hasattr(edges, "columns"):
        return _named(edges.columns, lambda place: edges.iloc[:, place])
    if hasattr(edges, "to_series") and hasattr(edges, "columns"):
        return _named(edges.columns, edges.to_series)
    if isinstance(edges, np.ndarray):
        return _of_array(edges)
    if isinstance(edges, tuple) and edges and all(map(_is_column, edges)):
        return _Frame(None, len(edges), edges.__getitem__)
    if hasattr(edges, "__arrow_c_stream__") and not _is_column(edges):
        table = pa.table(edges)
        return _named(table.column_names, table.column)
    # The edge views of networkx are mappings too.
    if isinstance(edges, dict):
        if not all(isinstance(key, str) for key in edges):
            raise TypeError("a dict of edges has the names of the columns as its keys")
        return _named(edges, list(edges.values()).__getitem__)
    if not isinstance(edges, Iterable):
        raise TypeError(f"edges are a table, an array or a list of pairs, not {shown(edges)}")
    return _of_rows(edges)


def _columns(frame: _Frame, wanted: Wanted) -> tuple[Any, Any, Any]:
    if not frame.width:
        return [], [], None if wanted.weight is None or wanted.weight is False else []
    if frame.names is None and wanted.source is None and frame.width > 3:
        raise ValueError(
            f"each edge has {frame.width} values. Say which are its ends with source= and target=, "
            "or give columns as a tuple of arrays: (sources, targets)"
        )
    if frame.names is None and wanted == Wanted() and frame.width == 3:
        wanted = Wanted(weight=2)
    source, target, weight = choose(wanted, frame.names, frame.width)
    return frame.column(source), frame.column(target), None if weight is None else frame.column(weight)


def nodes_of(nodes: Iterable[Any]) -> pa.Array:
    """The argument `nodes` as a column of ids."""
    if isinstance(nodes, (str, bytes)) or not isinstance(nodes, Iterable):
        raise TypeError(f"nodes is a list or a column of ids, such as range(10), not {shown(nodes)}")
    return ids_of(
        np.arange(nodes.start, nodes.stop, nodes.step) if isinstance(nodes, range) else nodes, "node"
    )


def from_edges(
    edges: Any,
    *,
    source: str | int | None = None,
    target: str | int | None = None,
    weight: str | int | bool | None = None,
    directed: bool = True,
    nodes: Iterable[Any] | None = None,
    repeats: Repeats | None = None,
    client: Client | None = None,
) -> Graph:
    """The graph with these edges. Its ids are all integers or all texts.

    Args:
        edges: a table of pandas, Polars or Arrow; a dict of columns; a NumPy array with a row for each edge;
            a tuple of arrays, `(sources, targets)` or `(sources, targets, weights)`; or an iterable of
            `(source, target)` or `(source, target, weight)`.
        source: the column of the sources, by name or by position from 0. It is not needed if there are only
            two columns beside the weights, or if they have names such as "source" and "target".
        target: likewise.
        weight: the column of the weights, or False for none. Default: a column that is called "weight", or
            the last of three columns without names.
        directed: with False, an edge and its reverse are the same.
        nodes: further ids, for nodes without edges.
        repeats: the weight of an edge that is given several times: "sum", "min", "max", "first" or "last".
            By default it is kept once, and different weights are an error.
        client: default: the current client, or else an embedded cluster that lasts as long as the program.

    Raises:
        ValueError: an id or a weight is missing or of the wrong kind, or the columns are not clear.
    """
    check_repeats(repeats)
    further = nodes_of(() if nodes is None else nodes)
    try:
        rows = rows_of(*_columns(_frame(edges), Wanted(source, target, weight)))
        check_alike(sources=rows.sources, targets=rows.targets, nodes=further)
    except BadValue as error:
        raise ValueError(str(error)) from None
    client = resolve(client)
    data = view_for(client, "from_edges").submit(
        assemble, [numbered([rows], [further])], bool(directed), repeats
    )
    return Graph.from_future(client, data)
