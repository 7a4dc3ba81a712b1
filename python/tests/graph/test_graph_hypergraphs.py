"""The analysis of hypergraphs, against XGI and networkx."""

from __future__ import annotations

import itertools
import json
import pickle
import random
import tempfile
from pathlib import Path

import networkx as nx
import numpy as np
import pytest
import xgi
from graph_support import close, frozen
from kit.cluster import Cluster

from isthmus.graph import from_incidences, read_hif
from isthmus.graph._hypergraphs import data, limits, tables, work
from isthmus.graph._kernels import hypergraphs
from isthmus.graph._tasks.progress import Bar

NAMINGS = [
    lambda n: n,
    lambda n: 2**53 + 3 * n + 1,
    lambda n: f"é{n}" if n % 2 else f"00{n}",
    lambda n: str(n // 2) if n % 2 else n // 2,
    lambda n: 2**64 - 2 + n,
]


def random_document(seed, directed=False):
    """It has repeated incidences, and nodes and edges without any."""
    chance = random.Random(seed)
    edges = list(map(NAMINGS[seed % 5], range(chance.choice([4, 15, 40]))))
    nodes = list(map(NAMINGS[(seed + seed // 5) % 5], range(chance.choice([5, 12, 30]))))
    incidences = [
        {"edge": edge, "node": node, **({"direction": chance.choice(["head", "tail"])} if directed else {})}
        for edge in edges[1:]
        for node in chance.choices(nodes[1:], k=chance.randrange(7))
    ]
    chance.shuffle(incidences)
    return {
        "network-type": "directed" if directed else "undirected",
        "incidences": incidences,
        "nodes": [{"node": node} for node in nodes],
        "edges": [{"edge": edge} for edge in edges],
    }


def peer_of(document, edge="edge", node="node"):
    peer = xgi.Hypergraph()
    peer.add_nodes_from([record[node] for record in document[node + "s"]])
    for record in document["incidences"]:
        peer.add_node_to_edge(record[edge], record[node])
    for record in document[edge + "s"]:
        if record[edge] not in peer.edges:
            peer.add_edge([], record[edge])
    return peer


def links(graph):
    return {frozenset(ends): weight for *ends, weight in graph.edges(data="weight")}


@pytest.fixture(scope="module", params=[0, 6, 12, 3, 9])
def pair(request, cluster):
    document = random_document(request.param)
    return read_hif(document, client=cluster), document


def test_degrees_sizes_and_the_dual(pair):
    ours, document = pair
    peer, dual = peer_of(document), ours.dual()
    assert ours.degrees().to_dict() == dual.sizes().to_dict() == peer.nodes.degree.asdict()
    assert ours.sizes().to_dict() == dual.degrees().to_dict() == peer.edges.size.asdict()
    assert (ours.node_count, ours.edge_count) == (peer.num_nodes, peer.num_edges)
    assert ours.incidence_count == peer.edges.size.sum()
    assert set(ours.nodes()) == set(dual.edges()) == set(peer.nodes)
    assert dual.dual().to_hif() == document


@pytest.mark.parametrize(("s", "weights"), [(1, None), (2, "normalized"), (3, "absolute")])
def test_line_graphs_and_components(pair, s, weights):
    ours, document = pair
    for of, peer in (("edges", peer_of(document)), ("nodes", peer_of(document, "node", "edge"))):
        expected, found = xgi.to_line_graph(peer, s, weights), ours.line_graph(s, of=of, weights=weights)
        assert set(found.nodes()) == set(expected)
        assert links(found.to_networkx()) == links(expected)
        components = ours.components(s, of=of)
        assert frozen(components.groups()) == frozen(nx.connected_components(expected))
        assert components.to_dict() == found.components().to_dict()


def test_centralities(pair):
    ours, document = pair
    expected = xgi.to_line_graph(peer_of(document), 2)
    assert ours.betweenness(2).to_dict() == close(nx.betweenness_centrality(expected))
    assert ours.closeness(2).to_dict() == close(nx.closeness_centrality(expected))
    expected = xgi.to_line_graph(peer_of(document, "node", "edge"))
    assert ours.closeness(of="nodes", harmonic=True).to_dict() == close(nx.harmonic_centrality(expected))


def test_the_incidence_graph(pair):
    ours, document = pair

    def name(role, record):
        known = [other[role] for other in document[role + "s"]]
        is_quoted = len(set(map(type, known))) > 1
        return f"{role}:{record[role]!r}" if is_quoted else f"{role}:{record[role]}"

    graph = ours.incidence_graph()
    assert set(graph.nodes()) == {name(role, r) for role in ("edge", "node") for r in document[role + "s"]}
    assert set(graph.edges().to_list()) == {
        (name("edge", r), name("node", r)) for r in document["incidences"]
    }


@pytest.mark.parametrize("seed", range(3))
def test_directions(cluster, seed):
    document = random_document(seed, directed=True)
    ours, peer = read_hif(document, client=cluster), xgi.from_hif_dict(document)
    assert ours.directed
    assert ours.sizes().to_dict() == peer.edges.size.asdict()
    assert ours.degrees().to_dict() == peer.nodes.degree.asdict()
    assert (
        ours.sizes("head").to_dict() == ours.dual().degrees("tail").to_dict() == peer.edges.head_size.asdict()
    )
    assert ours.sizes("tail").to_dict() == peer.edges.tail_size.asdict()
    assert ours.degrees("head").to_dict() == peer.nodes.in_degree.asdict()


def test_arrows_and_weights_of_the_incidence_graph(cluster):
    rows = {"edge": [1] * 4, "node": list("abcc"), "direction": ["tail", "head", None, "head"]}
    ours = from_incidences({**rows, "weight": [2, None, 3, 4]}, client=cluster)
    assert ours.incidence_graph(weighted=True, repeats="sum").edges().to_list() == [
        ("edge:1", "node:b", 1), ("edge:1", "node:c", 7), ("node:a", "edge:1", 2), ("node:c", "edge:1", 3),
    ]  # fmt: skip
    with pytest.raises(ValueError, match=r"from 'edge:1' to 'node:c' has the weights 3\.0 and 4\.0"):
        ours.incidence_graph(weighted=True)


def with_hubs(seed, count=700):
    """Some nodes are in most edges, so the kernel leaves them out of its search."""
    chance = np.random.default_rng(seed)
    matrix = chance.random((count, 200)) < 0.01
    matrix[:, [3, 90, 150]] = chance.random((count, 3)) < [1, 0.8, 0.5]
    edges, nodes = np.nonzero(matrix)
    records = tables.records_of(["edge", "node"], [edges, nodes], {}, tables.Roles())
    return data.assemble(*records), matrix.astype(np.float32)


@pytest.mark.parametrize("s", [1, 2, 3, 4, 5, 2**63 - 1])
def test_ranges_and_hubs_change_nothing(s, monkeypatch):
    monkeypatch.setattr(limits, "STEPS_PER_RANGE", 50_000)
    stored, matrix = with_hubs(s)
    shared = matrix @ matrix.T
    np.fill_diagonal(shared, 0)
    sources, targets = np.nonzero(shared >= s)
    options = "edges", s, "normalized"
    ranges = work.ranges(stored, *options)
    assert len(ranges) > 10
    found = work.joined(stored, "edges", *(work.line_rows(stored, *options, rows) for rows in ranges)).forward
    assert np.array_equal(found.sources(), sources)
    assert np.array_equal(found.targets, targets)
    sizes = matrix.sum(axis=1, dtype=float)
    assert np.array_equal(
        found.weights, shared[sources, targets] / np.minimum(sizes[sources], sizes[targets])
    )


def test_rows_are_sorted_among_very_many_edges():
    count = 2**18 + 2**12 + 65
    edges = [0, 63, 64, 2**12 - 1, 2**12, 2**18 - 1, 2**18, count - 1]
    # The nodes lead to the edges in descending order.
    pairs = [(edge, node) for node, other in enumerate(reversed(edges)) for edge in (5, other)]
    rows = hypergraphs.incidence_rows(*np.array(pairs, np.int32).T, count, len(edges))
    assert hypergraphs.line_graph_rows(*rows, range(5, 6), s=1, weighted=False).targets.tolist() == edges


def test_a_line_graph_of_several_tasks_survives_a_killed_worker(tmp_path, monkeypatch, capsys):
    count = 1800
    pairs = [*itertools.product(range(count), range(3)), *((edge, 3 + edge // 2) for edge in range(count))]
    assert 3 * count**2 > 2 * limits.STEPS_PER_RANGE
    # The text makes the hypergraph so large that only the worker has it.
    metadata = {"text": "x" * (2 << 20)}
    document = {"metadata": metadata, "incidences": [{"edge": edge, "node": node} for edge, node in pairs]}
    (tmp_path / "h.json").write_text(json.dumps(document))
    wait = Bar.wait

    def killing(bar, future):
        if bar.done and "second" not in other.processes:
            other.kill("first")
            other.worker(name="second")
        return wait(bar, future)

    with tempfile.TemporaryDirectory(prefix="isthmus-") as folder:
        other = Cluster(Path(folder))
        try:
            other.scheduler()
            other.worker(name="first")
            ours = read_hif(tmp_path / "h.json", client=other.client())
            monkeypatch.setattr(Bar, "wait", killing)
            graph = ours.line_graph(4, weights="absolute", progress=True)
            assert "second" in other.processes
            assert graph.edges().to_list() == [(edge, edge + 1, 4) for edge in range(0, count, 2)]
            assert "1800/1800" in capsys.readouterr().err
        finally:
            other.stop_everything()


def test_one_node_in_a_million_edges(cluster):
    edges = np.arange(1_000_000)
    rows = {"edge": np.tile(edges, 2), "node": np.concatenate([np.full(len(edges), -1), edges // 2])}
    ours = from_incidences(rows, client=cluster)
    assert np.array_equal(ours.components(2).to_arrow()["component"], edges // 2)
    assert not np.any(ours.components(1).to_arrow()["component"])
    with pytest.raises(MemoryError, match=r"node -1 joins 1,000,000 edges.* 12,000 GB"):
        ours.line_graph(weights="absolute")


def test_a_hub_has_to_fit_into_the_memory_of_the_container(tmp_path, monkeypatch):
    star, _ = with_hubs(1)
    assert work.ranges(star, "edges", 1, None)
    (tmp_path / "memory.max").write_text("1000000")
    monkeypatch.setattr(work.machine, "_groups", lambda *_: [str(tmp_path)])
    with pytest.raises(MemoryError, match="joins 700 edges"):
        work.ranges(star, "edges", 1, None)


def test_an_empty_hypergraph(cluster):
    ours = from_incidences([], client=cluster)
    assert repr(ours.dual()) == "<Hypergraph of 0 nodes, 0 edges and 0 incidences>"
    assert ours.line_graph(weights="normalized").node_count == ours.incidence_graph().node_count == 0
    results = ours.degrees(), ours.sizes("head"), ours.components(2), ours.betweenness(), ours.closeness()
    assert not any(map(len, results))
    assert from_incidences(ours.to_incidences(), client=cluster).to_hif() == ours.to_hif()


def test_bad_arguments(cluster):
    ours = from_incidences([(1, 2)], client=cluster)
    for call, message in [
        (lambda: ours.components(0), "s is an integer from 1"),
        (lambda: ours.line_graph(1.5), "s is an integer"),
        (lambda: ours.closeness(of="edge"), 'of is "edges" or "nodes"'),
        (lambda: ours.line_graph(weights=True), "weights is"),
        (lambda: ours.degrees("in"), 'direction is "head" or "tail"'),
        (lambda: pickle.dumps(ours), "to_incidences"),
    ]:
        with pytest.raises((TypeError, ValueError), match=message):
            call()
