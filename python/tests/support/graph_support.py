"""Random graphs of networkx, for comparisons with it."""

from __future__ import annotations

import random

import networkx as nx
import pytest

#: Functions from 0, 1, … to the ids of each kind.
NAMINGS = [
    lambda n: n,
    lambda n: 2**53 + 3 * n + 1,
    lambda n: f"é{n}" if n % 2 else f"00{n}",
    lambda n: (n, "x") if n % 2 else n - 5,
    lambda n: 2**64 - 1 - n,
]


def random_graph(seed, *, loops=True, kind=None):
    """Successive seeds vary the direction, kind of weights and kind of ids. Nodes are in no order."""
    chance = random.Random(seed)
    graph = (kind or (nx.Graph, nx.DiGraph)[seed % 2])()
    nodes = [NAMINGS[seed % 5](n) for n in range(chance.choice([3, 12, 40, 70]))]
    chance.shuffle(nodes)
    graph.add_nodes_from(nodes)
    for _ in range(int(len(nodes) * chance.choice([0.7, 2, 4]))):
        ends = chance.choice(nodes), chance.choice(nodes)
        # Small integers give many ties between paths.
        attributes = [{}, {"weight": chance.randint(1, 3)}, {"weight": chance.uniform(0.1, 9)}][seed % 3]
        if loops or ends[0] != ends[1]:
            graph.add_edge(*ends, **attributes)
    return graph


def close(expected):
    return pytest.approx(expected, rel=1e-9, abs=1e-9)


def frozen(groups):
    return set(map(frozenset, groups))
