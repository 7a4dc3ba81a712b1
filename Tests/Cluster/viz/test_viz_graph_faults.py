"""The picture of a graph has the same pixels after the workers that had its edges were killed."""

import numpy as np

from isthmus import viz
from isthmus.graph import from_edges
from isthmus.viz import _edges


def test_a_killed_worker_changes_no_pixel(cluster, monkeypatch):
    cluster.scheduler()
    cluster.worker(name="first", slots=2)
    # Two partitions, of which the first is large enough to stay in the worker's store.
    monkeypatch.setattr(_edges, "LOCAL_ENTRIES_MAX", 0)
    monkeypatch.setattr(_edges, "PART_ENTRIES", 70_000)
    ends = np.random.default_rng(1).integers(0, 500, (60_000, 2))
    graph = from_edges(ends, directed=False, client=cluster.client())
    colors = np.arange(500) % 20
    scene = viz.graph(graph, color=colors, seed=1)
    assert not scene.layers[0].is_local
    assert scene.layers[0].extents[0].stored_bytes > 1 << 20
    before = scene.image(100).tobytes()
    cluster.kill("first")
    cluster.worker(name="second", slots=1)
    assert scene.image(100).tobytes() == before
    assert viz.graph(graph, color=colors, seed=1).image(100).tobytes() == before
