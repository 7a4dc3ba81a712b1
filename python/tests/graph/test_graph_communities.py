"""The kernels for communities, against networkx, igraph and their definitions."""

from __future__ import annotations

import hashlib
import random
from collections import Counter

import igraph
import networkx as nx
import numpy as np
import pytest

from isthmus._native.kernels import reporting
from isthmus.graph._data import GraphData
from isthmus.graph._kernels import communities
from isthmus.graph._kernels.building import build

SEEDS = range(60)
METHODS = [communities.leiden, communities.louvain, communities.label_propagation]


def data_of(graph):
    edges = list(graph.edges(data="weight", default=1))
    sources, targets, weights = ([edge[place] for edge in edges] for place in range(3))
    weights = weights if nx.is_weighted(graph) else None
    return GraphData(*build(sources, targets, weights, len(graph), directed=graph.is_directed()))


def random_graph(seed):
    """It has loops and lone nodes. Its weights are none, few values with 0, or of very different sizes."""
    chance = random.Random(seed)
    count = chance.choice([2, 5, 20, 60, 150])
    graph = nx.empty_graph(count, (nx.Graph, nx.DiGraph)[seed % 2])
    graph.add_edge(0, 1, **({"weight": 1} if seed % 3 else {}))
    for _ in range(int(count * chance.choice([0.6, 1.5, 5]))):
        weight = [{}, {"weight": chance.randint(0, 3)}, {"weight": 10 ** chance.uniform(-3, 3)}][seed % 3]
        if (ends := (chance.randrange(count), chance.randrange(count))) not in {(0, 1), (1, 0)}:
            graph.add_edge(*ends, **weight)
    return graph


def undirected(graph, weighted=True):
    joined = nx.empty_graph(len(graph))
    for source, target, weight in graph.edges(data="weight", default=1):
        before = joined.get_edge_data(source, target, {"weight": 0})["weight"]
        joined.add_edge(source, target, weight=before + (weight if weighted else 1))
    return joined


def groups(labels):
    return [np.flatnonzero(labels == label).tolist() for label in np.unique(labels)]


def votes(graph, node, labels):
    found = Counter()
    for other, edge in graph[node].items():
        if other != node:
            found[labels[other]] += edge["weight"]
    return found


@pytest.mark.parametrize("weighted", [True, False])
def test_modularity_is_that_of_networkx(weighted):
    for seed in SEEDS:
        graph, resolution = random_graph(seed), [1, 0, 0.4, 3][seed % 4]
        labels = np.random.default_rng(seed).choice([-7, 2, 2**40], len(graph))
        expected = nx.community.modularity(undirected(graph, weighted), groups(labels), resolution=resolution)
        found = communities.modularity(data_of(graph), labels, weighted=weighted, resolution=resolution)
        assert found == pytest.approx(expected, abs=1e-12), seed


@pytest.mark.parametrize("method", METHODS)
def test_labels_are_numbered_by_size_and_depend_only_on_the_seed(method):
    differs = False
    for seed in SEEDS:
        data = data_of(random_graph(seed))
        labels = method(data, seed=seed)
        order = [(-len(group), group[0]) for group in groups(labels)]
        assert order == sorted(order), seed
        assert labels.max() == len(order) - 1
        assert np.array_equal(labels, method(data, seed=seed))
        assert np.array_equal(method(data, weighted=False), method(data.unweighted()))
        differs |= not np.array_equal(labels, method(data, seed=seed + 1))
    assert differs


def test_a_seed_gives_the_same_communities_on_every_machine():
    ends = np.arange(3000)
    data = GraphData(*build(ends % 997, ends**2 % 991, 1 + ends % 7 / 3, 997, directed=True, repeats="sum"))
    found = b"".join(method(data, seed=2**64 - 1).astype("<i4").tobytes() for method in METHODS)
    assert hashlib.sha256(found).hexdigest()[:16] == "6f05bc7ba2049c17"


@pytest.mark.parametrize("resolution", [0, 0.3, 1, 4])
def test_communities_of_leiden_are_connected(resolution):
    for seed in SEEDS:
        graph = random_graph(seed)
        labels = communities.leiden(data_of(graph), resolution=resolution, seed=seed, iterations=1 + seed % 3)
        joined = undirected(graph)
        assert all(nx.is_connected(joined.subgraph(group)) for group in groups(labels)), seed


@pytest.mark.parametrize("method", METHODS[:2])
def test_no_two_communities_are_better_joined(method):
    for seed in SEEDS:
        graph, resolution = random_graph(seed), [1, 0.4, 3][seed // 3 % 3]
        labels = method(data_of(graph), resolution=resolution, seed=seed)
        matrix = nx.to_numpy_array(undirected(graph))
        members = np.eye(labels.max() + 1)[labels]
        between = members.T @ (matrix + np.diag(matrix.diagonal())) @ members
        between /= between.sum()
        gains = between - resolution * np.outer(between.sum(0), between.sum(0))
        assert np.triu(gains, 1).max() < 1e-9, seed


@pytest.mark.parametrize("resolution", [0.5, 1, 2])
def test_modularity_is_as_high_as_that_of_igraph(resolution):
    random.seed(1)  # igraph draws from this generator
    totals = np.zeros(4)
    for seed in SEEDS:
        graph = random_graph(seed)
        data, peer = data_of(graph), igraph.Graph.from_networkx(undirected(graph))
        options = {"weights": "weight", "resolution": resolution}
        partitions = [
            communities.leiden(data, resolution=resolution, seed=seed),
            peer.community_leiden("modularity", **options).membership,
            communities.louvain(data, resolution=resolution, seed=seed),
            peer.community_multilevel(**options).membership,
        ]
        totals += [communities.modularity(data, labels, resolution=resolution) for labels in partitions]
    # The modularity of a random graph can be near 0, so the margin is absolute.
    means = totals / len(SEEDS)
    assert means[0] > means[1] - 0.002
    assert means[2] > means[3] - 0.002


def test_further_iterations_lose_nothing():
    for seed in SEEDS:
        data = data_of(random_graph(seed))
        found = [communities.modularity(data, communities.leiden(data, iterations=n)) for n in (1, 2, 5)]
        assert min(np.diff(found)) > -1e-12, seed


@pytest.mark.parametrize("method", METHODS)
@pytest.mark.parametrize("scale", [1, 1e-300, 1e300])
def test_planted_communities_are_found(method, scale):
    graph = nx.planted_partition_graph(8, 30, 0.7, 0.005, seed=1)
    nx.set_edge_attributes(graph, scale, "weight")
    assert method(data_of(graph), seed=1).tolist() == [node // 30 for node in range(240)]


def test_propagation_ends_with_a_heaviest_label_at_each_node():
    for seed in SEEDS:
        graph = random_graph(seed)
        labels, joined = communities.label_propagation(data_of(graph), seed=seed), undirected(graph)
        for node in graph:
            found = votes(joined, node, labels)
            assert found[labels[node]] >= max(found.values(), default=0) * (1 - 1e-9), seed


@pytest.mark.parametrize("method", METHODS)
def test_changes_do_not_travel_along_a_whole_path(method):
    # Without a limit, the label of the heaviest edge would reach all nodes, in quadratic time.
    ends = np.arange(1, 5000)
    data = GraphData(*build(ends - 1, ends, ends, 5000, directed=False))
    assert communities.modularity(data, method(data)) > 0.4


def test_synchronous_labels_follow_graphalytics():
    for seed in SEEDS:
        graph = random_graph(seed)
        labels, joined = list(graph), undirected(graph, weighted=False)
        for _ in range(seed % 5):
            counts = [votes(joined, node, labels) or {labels[node]: 1} for node in graph]
            labels = [min((-count, label) for label, count in found.items())[1] for found in counts]
        assert communities.synchronous_labels(data_of(graph), iterations=seed % 5).tolist() == labels, seed


@pytest.mark.parametrize("count", [0, 1, 3])
def test_without_edges_each_node_is_alone(count):
    data = GraphData(*build([], [], None, count, directed=bool(count % 2)))
    assert all(method(data).tolist() == list(range(count)) for method in METHODS)
    assert communities.modularity(data, range(count)) == 0


def test_bad_input_is_refused():
    def pair(weight):
        return GraphData(*build([0], [1], [weight], 2, directed=False))

    for method in METHODS:
        with pytest.raises(ValueError, match=r"edge from 0 to 1 has the weight -1\.0"):
            method(pair(-1))
        assert method(pair(-1), weighted=False).tolist() == [0, 0]
    for resolution in (-1, np.nan, np.inf):
        with pytest.raises(ValueError, match="resolution"):
            communities.leiden(pair(1), resolution=resolution)
    with pytest.raises(ValueError, match="too large"):
        communities.louvain(pair(1e308))
    with pytest.raises(ValueError, match="iterations"):
        communities.leiden(pair(1), iterations=0)
    with pytest.raises(ValueError, match="3 labels for 2 nodes"):
        communities.modularity(pair(1), [0, 1, 2])


def test_leiden_can_be_stopped():
    def stop(_):
        raise InterruptedError

    with pytest.raises(InterruptedError), reporting(stop):
        communities.leiden(data_of(random_graph(1)), iterations=2**31 - 1)
