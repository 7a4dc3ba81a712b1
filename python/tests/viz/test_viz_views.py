"""Graphs and scenes that are made with a view of a client."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import isthmus

TABLE = pa.table({"x": [1, 2, 3], "y": [2, 3, 1]})


def test_each_task_has_the_options_of_the_view(cluster, monkeypatch):
    priorities, submit = set(), isthmus.TaskView.submit

    def noting(view, /, *args, **kwargs):
        priorities.add(view._task_options.priority)
        return submit(view, *args, **kwargs)

    monkeypatch.setattr(isthmus.TaskView, "submit", noting)
    view = cluster.options(priority=3, result="raw", cache=True)
    graph = isthmus.graph.from_edges(TABLE, source="x", target="y", client=view).subgraph([1, 2])
    dual = isthmus.graph.from_incidences(TABLE, edge="x", node="y", client=view).dual()
    scene = isthmus.viz.graph(graph) + isthmus.viz.graph(dual)
    scene += isthmus.viz.points(cluster.put(TABLE), client=view)
    scene.image(width=64)
    assert graph.client is dual.client is scene.client is cluster
    assert priorities == {3}


def test_files_are_read_with_a_view(cluster, tmp_path):
    pq.write_table(TABLE, path := tmp_path / "rows.parquet")
    view = cluster.options(priority=3)
    for reader in (isthmus.graph.read, isthmus.graph.scan):
        graph = reader(path, source="x", target="y", client=view)
        assert (graph.client, len(graph.pagerank())) == (cluster, 3)
    assert isthmus.viz.points(path, client=view).client is cluster


def test_a_library_chooses_its_client(cluster):
    view = cluster.options(priority=3)
    assert isthmus.choose_client(view) is view
    assert isthmus.choose_client(None, "open") is None
    with isthmus.Client(cluster.address) as current:
        assert {isthmus.choose_client(None, one) for one in ("current", "embedded", "open")} == {current}
    with pytest.raises(isthmus.ClusterError, match="no client is current"):
        isthmus.choose_client(None)
    with pytest.raises(TypeError, match="or a view of one, not str"):
        isthmus.choose_client(cluster.address)
    with pytest.raises(ValueError, match="not 'any'"):
        isthmus.choose_client(None, "any")
