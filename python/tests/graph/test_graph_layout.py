"""The kernel for layouts: what a picture needs of it, on graphs whose good layouts are known."""

from __future__ import annotations

import itertools
import random
import threading

import networkx as nx
import numpy as np
import pytest
from scipy import spatial

from isthmus._native.kernels import reporting
from isthmus.graph._data import GraphData
from isthmus.graph._kernels.building import build
from isthmus.graph._kernels.layout import layout


def data_of(graph):
    graph = nx.convert_node_labels_to_integers(graph)
    edges = list(graph.edges(data="weight", default=1))
    sources, targets, weights = ([edge[place] for edge in edges] for place in range(3))
    weights = weights if nx.is_weighted(graph) else None
    return GraphData(*build(sources, targets, weights, len(graph), directed=graph.is_directed()))


def laid_out(graph, seed=0):
    return np.column_stack(layout(data_of(graph), seed=seed))


def gaps(places):
    """From each node to the nearest other one."""
    return spatial.KDTree(places).query(places, 2)[0][:, 1]


def random_graph(seed):
    """It has loops, lone nodes and several components. Weights are none, with 0, or of any size."""
    chance = random.Random(seed)
    count = chance.choice([2, 3, 5, 20, 60, 150])
    graph = nx.empty_graph(count, (nx.Graph, nx.DiGraph)[seed % 2])
    for _ in range(int(count * chance.choice([0.4, 1, 5]))):
        weights = [1, chance.randint(0, 3), chance.choice([5e-324, 1e-200, 1, 1e200, 1.7e308])]
        graph.add_edge(chance.randrange(count), chance.randrange(count), weight=weights[seed % 3])
    return graph


def test_a_seed_decides_the_layout():
    graph = nx.barabasi_albert_graph(300, 2, seed=1)
    assert laid_out(graph, 2**64 - 1).tobytes() == laid_out(graph, 2**64 - 1).tobytes()
    assert not np.allclose(laid_out(graph, 1), laid_out(graph, 2))


def test_the_smallest_graphs():
    assert laid_out(nx.Graph()).shape == (0, 2)
    assert laid_out(nx.empty_graph(1)).tolist() == laid_out(nx.Graph([(0, 0)])).tolist() == [[0, 0]]
    assert laid_out(nx.path_graph(2)).tolist() == [[-1, 0], [1, 0]]
    sides = spatial.distance.pdist(laid_out(nx.cycle_graph(3)))
    assert sides == pytest.approx(sides[0], rel=0.05)


@pytest.mark.parametrize("seed", range(60))
def test_nodes_have_places_of_their_own_and_components_do_not_overlap(seed):
    graph = random_graph(seed)
    places = laid_out(graph, seed)
    assert np.isfinite(places).all()
    assert gaps(places).min() > 1e-3
    boxes = [places[list(nodes)] for nodes in nx.connected_components(nx.Graph(graph))]
    centres = [(box.min(axis=0) + box.max(axis=0)) / 2 for box in boxes]
    discs = [(at, np.linalg.norm(box - at, axis=1).max()) for at, box in zip(centres, boxes, strict=True)]
    for (first, reach), (second, other_reach) in itertools.combinations(discs, 2):
        assert np.linalg.norm(first - second) > reach + other_reach + 1


@pytest.mark.parametrize("seed", range(3))
def test_a_grid_unfolds(seed):
    side = 30
    places = laid_out(nx.grid_2d_graph(side, side), seed).reshape(side, side, 2)
    down, right = places[1:, :-1] - places[:-1, :-1], places[:-1, 1:] - places[:-1, :-1]
    turns = np.sign(down[..., 0] * right[..., 1] - down[..., 1] * right[..., 0])
    assert abs(turns.sum()) == turns.size


def test_communities_stay_apart():
    places = laid_out(nx.random_partition_graph([50] * 12, 0.2, 0.001, seed=1))
    nearest = spatial.KDTree(places).query(places, 2)[1][:, 1]
    assert np.mean(nearest // 50 == np.arange(600) // 50) > 0.95


def test_the_leaves_of_a_star_surround_its_hub():
    places = laid_out(nx.star_graph(3000))
    ways = places[1:] - places[0]
    sectors = np.histogram(np.arctan2(*ways.T), 8, (-np.pi, np.pi))[0]
    assert sectors.min() > 0.8 * sectors.max()
    assert gaps(places).min() > 0.1


def test_many_components_fill_a_disc_around_the_largest():
    graph = nx.disjoint_union_all([nx.empty_graph(3000), *[nx.path_graph(3)] * 200, nx.cycle_graph(100)])
    places = laid_out(graph)
    distances = np.linalg.norm(places, axis=1)
    assert distances[-100:].max() < distances[:-100].min()
    assert distances.max() < 1.6 * len(graph) ** 0.5
    assert gaps(places[:3000]).min() > 1.99


def test_heavy_edges_are_shorter_and_only_ratios_count():
    def ring(unit):
        graph = nx.Graph()
        graph.add_weighted_edges_from((n, (n + 1) % 20, unit * (1 + 7 * (n % 2))) for n in range(20))
        return laid_out(graph)

    lengths = np.linalg.norm(ring(1) - np.roll(ring(1), -1, axis=0), axis=1)
    assert lengths[1::2].max() < 0.7 * lengths[::2].min()
    assert ring(2.0**-500).tobytes() == ring(1).tobytes()


def test_directions_and_loops_do_not_count():
    tree = nx.bfs_tree(nx.balanced_tree(3, 4), 0)
    looped = nx.Graph(tree)
    looped.add_edges_from((node, node) for node in tree)
    assert laid_out(tree).tobytes() == laid_out(tree.reverse()).tobytes() == laid_out(looped).tobytes()


def test_a_negative_weight_is_refused():
    with pytest.raises(ValueError, match=r"from 0 to 1 has the weight -2\.0, but the layout needs"):
        laid_out(nx.Graph([(0, 1, {"weight": -2})]))


def test_an_exception_stops_it():
    def stop(rounds):
        if rounds:
            raise TimeoutError

    ends = np.random.default_rng(1).integers(0, 300_000, (2, 400_000))
    with pytest.raises(TimeoutError), reporting(stop):
        layout(GraphData(*build(*ends, None, 300_000, directed=False)))
    assert "isthmus-kernel" not in {thread.name for thread in threading.enumerate()}
