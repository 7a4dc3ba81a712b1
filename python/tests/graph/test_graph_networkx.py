"""The backend returns or raises what networkx does, or declines with a reason."""

from __future__ import annotations

import copy
import logging
import pickle
from collections.abc import Iterator
from fractions import Fraction

import networkx as nx
import pytest
from graph_support import close, random_graph

from isthmus import _current
from isthmus.graph import from_networkx
from isthmus.graph._networkx import backend
from isthmus_networkx import FUNCTIONS

pytestmark = pytest.mark.filterwarnings("ignore:Note. conversions to backend graphs")


@pytest.fixture(autouse=True)
def current(cluster):
    _current.enter(cluster)
    yield
    _current.leave(cluster)


def calls(graph):
    """The names of functions, with their arguments after the graph."""
    first, second, *_ = nodes = list(graph)
    yield from ((name, {}) for name in FUNCTIONS if "connected" in name and not name.startswith("node"))
    yield "node_connected_component", {"n": second}
    yield "pagerank", {}
    yield "pagerank", {"weight": None, "max_iter": 2}
    yield "pagerank", {"personalization": {first: 2, "other": 1}, "dangling": {second: 1}, "alpha": 0.5}
    yield "pagerank", {"nstart": {first: 1}, "weight": "other", "tol": 1e-3}
    yield "betweenness_centrality", {}
    yield "betweenness_centrality", {"weight": "weight", "endpoints": True, "normalized": False}
    if not nx.__version__.startswith(("3.4", "3.5")):
        yield "betweenness_centrality", {"k": 2, "seed": 5, "weight": "weight"}
        yield "betweenness_centrality", {"k": 2, "seed": 5, "normalized": False}
    yield "closeness_centrality", {"distance": "weight"}
    yield "closeness_centrality", {"u": second, "wf_improved": False}
    for name in "single_source_shortest_path_length", "single_source_dijkstra_path_length":
        yield from ((name, {"source": first, "cutoff": cutoff}) for cutoff in (None, 0, 2.5))
        yield name, {"source": "unknown"}
    if not graph.is_multigraph():
        yield from ((name, {}) for name in ("triangles", "clustering", "average_clustering", "core_number"))
        yield "clustering", {"nodes": first}
        yield "triangles", {"nodes": [second, "unknown"]}
        yield "clustering", {"nodes": 0.5}
    if not graph.is_directed():
        yield "modularity", {"communities": [set(nodes[::2]), nodes[1::2]], "resolution": 0.5}
        yield "modularity", {"communities": [nodes], "weight": None}
        yield "modularity", {"communities": [nodes, [first]]}
        if not graph.is_multigraph():
            yield "transitivity", {}


def outcome(name, graph, **options):
    try:
        found = (getattr(nx, name, None) or getattr(nx.community, name))(graph, **options)
        return list(found) if isinstance(found, Iterator) else found
    except (nx.NetworkXException, ZeroDivisionError) as error:
        return type(error)


@pytest.mark.parametrize("seed", range(24))
def test_the_results_are_those_of_networkx(seed):
    kind = None if seed < 16 else (nx.MultiGraph, nx.MultiDiGraph)[seed % 2]
    graph = random_graph(seed, loops=seed % 4 < 2, kind=kind)
    if seed % 8 == 7:
        graph = graph.subgraph(list(graph)[:50]).reverse(copy=False)
    for name, options in calls(graph):
        found, expected = outcome(name, graph, backend="isthmus", **options), outcome(name, graph, **options)
        if "path_length" in name and isinstance(found, dict):
            assert repr(list(found.values())) == repr(list(expected.values()))
        is_inexact = isinstance(expected, dict | float) and "path_length" not in name
        assert found == (close(expected) if is_inexact else expected), (name, options)


@pytest.mark.parametrize("kind", [nx.Graph, nx.DiGraph])
def test_a_graph_without_nodes(kind):
    for name, options in calls(nx.path_graph(2, kind)):
        if not options:
            assert outcome(name, kind(), backend="isthmus") == outcome(name, kind()), name


@pytest.mark.parametrize(
    ("weight", "name", "options", "reason"),
    [
        (-1, "pagerank", {}, "negative"),
        (0, "betweenness_centrality", {"weight": "weight"}, "from 'a' to 'b'"),
        (Fraction(1, 3), "single_source_dijkstra_path_length", {"source": "a"}, "Fraction"),
        (None, "single_source_dijkstra_path_length", {"source": "a"}, "NoneType"),
        (2**53 + 1, "single_source_dijkstra_path_length", {"source": "a"}, "not exact"),
        (float("inf"), "closeness_centrality", {"distance": "weight"}, "not finite"),
        (2, "clustering", {"weight": "weight"}, "weighted triangles"),
        (2, "pagerank", {"personalization": {"a": 2, "b": -1}}, "not a distribution"),
        (2, "closeness_centrality", {"distance": lambda *_: 1}, "cannot call a function"),
    ],
)
def test_it_declines_with_a_reason(weight, name, options, reason, caplog):
    graph = nx.Graph([("a", "b", {"weight": weight}), ("b", "c")])
    with caplog.at_level(logging.DEBUG, "networkx"), pytest.raises(NotImplementedError):
        getattr(nx, name)(graph, backend="isthmus", **options)
    assert reason in caplog.text
    # The cached conversion still serves functions without weights.
    assert nx.betweenness_centrality(graph, backend="isthmus")["b"] == 1


def test_with_a_priority_it_takes_only_what_pays(monkeypatch):
    monkeypatch.setattr(backend, "NODES_WORTH_A_CLUSTER", 10)
    monkeypatch.setattr(nx.config.backend_priority, "algos", ["isthmus"])
    graph = nx.path_graph(10)
    assert backend.should_run("pagerank", (nx.path_graph(9),), {}) == "the graph is small"
    assert nx.is_connected(graph)
    assert not graph.__networkx_cache__
    assert nx.triangles(graph)[0] == 0
    assert graph.__networkx_cache__
    assert backend.should_run("is_connected", (graph,), {}) is True
    graph.add_edge(0, 1, weight=Fraction(1, 3))
    assert nx.pagerank(graph) == nx.pagerank(graph, backend="networkx")


def test_a_graph_with_a_cached_conversion_can_be_pickled():
    graph = nx.karate_club_graph()
    ranks = nx.pagerank(graph, backend="isthmus")
    for other in pickle.loads(pickle.dumps(graph)), copy.deepcopy(graph):
        assert nx.pagerank(other, backend="isthmus") == ranks


def test_networkx_accepts_a_graph_of_ours():
    theirs = nx.karate_club_graph()
    ours = from_networkx(theirs)
    assert nx.pagerank(ours) == close(nx.pagerank(theirs))
    assert nx.closeness_centrality(ours) == close(nx.closeness_centrality(theirs))
    with nx.config(fallback_to_nx=True):
        assert nx.diameter(ours) == 5
    groups = backend.leiden_communities(ours, seed=nx.utils.create_py_random_state(1))
    assert nx.community.modularity(ours, groups) == close(nx.community.modularity(theirs, groups))
    assert nx.community.modularity(theirs, groups) > 0.43


def test_the_list_of_functions_is_complete():
    assert {
        name for name, value in vars(backend).items() if name[0] != "_" and hasattr(value, "__wrapped__")
    } == set(FUNCTIONS)
