"""`Graph.layout` and `viz.graph`, on a cluster."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

import isthmus
from isthmus import viz
from isthmus.graph import from_edges, from_incidences, from_networkx
from isthmus.viz import _edges
from isthmus.viz._layers import loaded

SQUARE = {"a": (0, 0), "b": (1, 0), "c": (1, 1), "d": (0, 1)}
RED, BLUE, GREY = (255, 0, 0), (0, 0, 255), (140, 140, 140)


@pytest.fixture(scope="module")
def client(cluster):
    with isthmus.Client(cluster.address) as client:
        yield client


@pytest.fixture(scope="module")
def square(client):
    return from_edges([("a", "b"), ("b", "c"), ("c", "d"), ("d", "d")], client=client)


@pytest.fixture(scope="module")
def clubs(client):
    return from_networkx(nx.connected_caveman_graph(12, 8), client=client)


def corners(scene):
    """The colours at the nodes of the square."""
    image = scene.image(21, 21, x_range=(-0.025, 1.025), y_range=(-0.025, 1.025), legend=False)
    return [image.getpixel((20 * x, 20 - 20 * y))[:3] for x, y in SQUARE.values()]


def pixels(scene):
    return scene.image(200).tobytes()


def test_attributes_are_drawn_by_their_names(client):
    nodes = {"id": list("dcba"), "team": list("xxyy"), "people": [4, 3, 2, 1]}
    graph = from_edges([("a", "b")], nodes=nodes, client=client)
    by_name = viz.graph(graph, SQUARE, color="team", size="people", labels="team", legend=False)
    given = viz.graph(graph, SQUARE, color=list("yyxx"), size=[1, 2, 3, 4], legend=False)
    assert pixels(by_name) == pixels(given)
    assert rows_of(viz.graph(graph, SQUARE, details=["team"]))[0]["team"] == "y"
    with pytest.raises(KeyError, match="only 'team', 'people'"):
        viz.graph(graph, SQUARE, color="taem")


def rows_of(scene):
    return loaded(scene.layers[-1].parts[0]).rows.to_pylist()


def test_a_layout_is_a_result_with_the_ids(client, square):
    found = square.layout(seed=3)
    assert (found.columns, list(found)) == (["id", "x", "y"], ["a", "b", "c", "d"])
    assert found.to_list() == square.layout(seed=3).to_list()
    negative = from_edges([("a", "b", -1.0)], client=client)
    with pytest.raises(ValueError, match="from 'a' to 'b' has the weight -1"):
        negative.layout()
    assert negative.layout(weighted=False)["b"] == {"x": 1, "y": 0}
    with pytest.raises(TypeError, match="seed is an integer"):
        square.layout(seed=1.5)


def test_each_edge_is_one_line_below_the_nodes(square):
    for graph in (square, square.to_undirected()):
        scene = viz.graph(graph, SQUARE)
        assert scene.aggregate(3, 3).tolist() == [[1, 0, 1], [0, 0, 0], [1, 0, 1]]
        assert scene.aggregate(3, 3, layer=0).tolist() == [[1, 1, 2], [0, 0, 1], [1, 1, 2]]
    assert [layer.kind for layer in viz.graph(square, SQUARE, edge_opacity=0).layers] == ["points"]


def test_all_forms_of_positions_give_one_picture(clubs):
    found = clubs.layout(seed=5)
    frame = found.to_pandas()
    mapping = {node: (x, y) for node, x, y in reversed(found.to_list())}
    expected = pixels(viz.graph(clubs, seed=5))
    for given in (found, frame[::-1], found.to_polars(), mapping, frame[["x", "y"]].to_numpy()):
        assert pixels(viz.graph(clubs, given)) == expected
    assert pixels(viz.graph(clubs, seed=6)) != expected


def test_a_subgraph_takes_the_results_of_the_whole_graph(clubs):
    found, groups = clubs.layout(), clubs.leiden()
    scene = viz.graph(clubs.subgraph([90, 3]), found, color=groups)
    assert rows_of(scene) == [{"id": node, "community": groups[node]} for node in (3, 90)]
    assert loaded(scene.layers[-1].parts[0]).x.tolist() == [found[3]["x"], found[90]["x"]]


@pytest.mark.parametrize(
    "color", [{"d": "y", "a": "x", "b": "y"}, ["x", "y", None, "y"], pd.Series(list("yxy"), list("dab"))]
)
def test_categories_colour_their_nodes(square, color):
    scene = viz.graph(square, SQUARE, color=color, colors={"x": "red", "y": "blue"}, radius=0, edge_opacity=0)
    assert scene.categories == ["x", "y", None]
    assert corners(scene) == [pytest.approx(one, abs=50) for one in (RED, BLUE, GREY, BLUE)]


def test_numbers_are_on_a_scale_and_a_node_without_one_is_grey(square):
    color = {"a": 0.0, "b": 8.0, "c": float("nan"), "d": 8.0}
    scene = viz.graph(square, SQUARE, color=color, cmap=["red", "blue"], radius=0, edge_opacity=0)
    assert corners(scene) == [RED, BLUE, pytest.approx(GREY, abs=50), BLUE]


def test_integers_are_categories_unless_they_are_amounts(square):
    def reduction(color, **options):
        return viz.graph(square, SQUARE, color=color, **options).layers[-1].style.reduction

    assert reduction(square.components()) == reduction([1, 2, 3, 4]) == "category"
    assert reduction(square.degrees()) == reduction([1, 2, 3, 4], categorical=False) == "mean"
    assert reduction(square.degrees(), categorical=True) == "category"


def test_thousands_of_communities(client):
    pairs = from_edges(np.arange(10_000).reshape(-1, 2), directed=False, client=client)
    scene = viz.graph(pairs, color=pairs.leiden(), radius=0)
    assert len(scene.categories) == 5000
    assert len(scene.image(600, legend=False).getcolors(1 << 20)) > 100


def test_a_table_gives_details_and_its_column_names_the_legend(square):
    people = pd.DataFrame({"id": ["b", "a"], "age": [30, 40], "team": ["x", "y"]})
    teams = people.set_index("id").team
    for details in (people, people.set_index("id"), pa.table(people)):
        scene = viz.graph(square, SQUARE, color=teams, details=details)
        assert scene.layers[-1].style.label == "team"
        assert rows_of(scene)[0] == {"id": "a", "team": "y", "age": 40}


def test_a_layout_is_a_table_of_points(square):
    assert viz.points(square.layout(), ids="id").aggregate(1, 1).tolist() == [[4]]


def test_a_map_gets_ids_and_details(client):
    graph = from_networkx(nx.Graph([((0, 1), "<b>"), ("<b>", 7)]), client=client)
    scene = viz.graph(graph, color=graph.degrees(), details={"note": {7: "seven"}})
    assert sorted(rows_of(scene), key=str) == [
        {"id": "(0, 1)", "degree": 1, "note": None},
        {"id": "7", "degree": 1, "note": "seven"},
        {"id": "<b>", "degree": 2, "note": None},
    ]
    assert set(loaded(scene.layers[-1].parts[0]).ids.to_pylist()) == {"(0, 1)", "7", "<b>"}


@pytest.mark.parametrize("nodes", [[], [7]])
def test_a_graph_without_edges(client, nodes):
    graph = from_networkx(nx.empty_graph(nodes), client=client)
    for color in (None, graph.leiden(), graph.pagerank()):
        scene = viz.graph(graph, color=color)
        assert scene.aggregate(9, 9).size >= len(nodes)
        assert (len(scene.image(50, 50, legend=False).getcolors()) > 1) == bool(nodes)


def test_a_hypergraph_is_drawn_through_its_incidences(client):
    hypergraph = from_incidences([(1, 1), (1, 10), (1, 2), (2, 2)], client=client)
    scene = viz.graph(hypergraph)
    assert repr(scene) == "<Scene of 4 lines and 5 points>"
    assert all(row["id"].startswith(row["kind"]) for row in rows_of(scene))
    assert pixels(scene) == pixels(viz.graph(hypergraph, hypergraph.incidence_graph().layout()))
    with pytest.raises(ValueError, match='pass of="nodes" or of="edges"'):
        viz.graph(hypergraph, color=hypergraph.sizes())
    sizes = rows_of(viz.graph(hypergraph, color=hypergraph.sizes(), of="edges"))
    assert {row["id"]: row["size"] for row in sizes if row["size"]} == {"edge:1": 3, "edge:2": 1}
    named = rows_of(viz.graph(hypergraph, color={10: "ten"}))
    assert [row["id"] for row in named if row["color"]] == ["node:10"]


def test_edges_in_the_cluster_give_the_same_picture(clubs, monkeypatch):
    groups = clubs.leiden()
    expected = pixels(viz.graph(clubs, color=groups))
    monkeypatch.setattr(_edges, "LOCAL_ENTRIES_MAX", 0)
    monkeypatch.setattr(_edges, "PART_ENTRIES", 101)
    scene = viz.graph(clubs, color=groups)
    lines = scene.layers[0]
    assert (lines.is_local, len(lines.parts), lines.size) == (False, 7, clubs.edge_count)
    assert pixels(scene) == expected


@pytest.mark.parametrize(
    ("options", "error", "text"),
    [
        ({"positions": {"a": (0, 0)}}, KeyError, "lacks 3 of the nodes, such as 'b'"),
        ({"positions": np.zeros((3, 2))}, ValueError, "3 rows for 4 nodes"),
        ({"positions": np.zeros((4, 3))}, TypeError, "two numbers for each"),
        ({"positions": pd.DataFrame({"x": [1]})}, ValueError, "needs the columns id, x and y"),
        ({"positions": pd.DataFrame({"id": ["a", "a"], "x": 0, "y": 0})}, ValueError, "'a' more than once"),
        ({"color": "red"}, TypeError, "color is a result"),
        ({"color": [1, 2]}, ValueError, "2 values for 4 nodes"),
        ({"color": {1: 2}}, KeyError, "it has 1, and the graph 'a'"),
        ({"color": list("abcd"), "categorical": False}, TypeError, "must have numbers"),
        ({"color": [1, 2, 3, 4], "cmap": "viridis"}, ValueError, "categorical=False"),
        ({"cmap": "viridis"}, ValueError, "need color="),
        ({"details": "degree"}, TypeError, "details is a list of results"),
        ({"edge_opacity": 2}, ValueError, "from 0 to 1"),
    ],
)
def test_mistakes_are_explained(square, options, error, text):
    with pytest.raises(error, match=text):
        viz.graph(square, **options)


def test_only_graphs_of_isthmus_are_drawn():
    with pytest.raises(TypeError, match="from_networkx"):
        viz.graph(nx.path_graph(3))
