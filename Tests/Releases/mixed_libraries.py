"""The steps of mixed_program.py that use Dask, graphs, pictures, machine learning and Celery.

Workers cannot import this module, so the functions of tasks are local ones, which travel by value.
"""

import os
import pkgutil
import sys
import tempfile
from pathlib import Path

import numpy as np
from numpy.testing import assert_equal

import isthmus

EDGES = [("ann", "bob"), ("bob", "cy"), ("cy", "ann"), ("di", "cy"), ("ed", "flo")]


def dask_collections(_, first, second):
    import dask
    import dask.array as da
    import dask.bag as db
    import dask.dataframe as dd
    import pandas as pd

    ones = first.persist(da.ones((4, 4), chunks=2))
    assert_equal((ones @ ones.T).sum().compute(scheduler=second.dask_get), 64)
    with dask.config.set(scheduler=first.dask_get, mixed="set"):
        assert_equal(dask.delayed(dask.config.get)("mixed").compute(), "set")
        frame = dd.from_pandas(pd.DataFrame({"key": [3, 1, 2, 1, 3, 2], "value": range(6)}), npartitions=3)
        assert_equal(sorted(frame.shuffle("key").compute()["value"]), list(range(6)))
        assert_equal(list(frame.set_index("key").compute().index), [1, 1, 2, 2, 3, 3])
        groups = db.from_sequence(range(6), npartitions=2).groupby(lambda number: number % 2).compute()
        assert_equal({key: sorted(group) for key, group in groups}, {0: [0, 2, 4], 1: [1, 3, 5]})
        with tempfile.NamedTemporaryFile() as file:
            target = np.memmap(file.name, float, "w+", shape=(4, 4))
            da.store(ones, target, lock=False)
            assert_equal(target.sum(), 16)


def graph_analytics(_, first, __):
    with tempfile.TemporaryDirectory() as folder:
        edges, people = Path(folder, "follows.csv"), Path(folder, "people.csv")
        edges.write_text("".join(f"{fan},{idol}\n" for fan, idol in [("source", "target"), *EDGES]))
        people.write_text("id,age\nann,31\nbob,2\ncy,3\ndi,4\ned,5\nflo,6\n")
        graph = isthmus.graph.read(edges, nodes=people, client=first)
        assert_equal(graph.attributes("age")["ann"], 31)
        for one in (graph, isthmus.graph.scan(edges, client=first)):
            assert_equal(list(one.pagerank().top(1)), ["cy"])
            assert_equal(sorted(map(len, one.components().groups())), [2, 4])
    graph = isthmus.graph.from_edges(EDGES, directed=False, client=first)
    assert_equal([graph.degrees()["cy"], graph.triangles()["cy"], graph.core_numbers()["cy"]], [3, 1, 2])
    assert_equal([list(graph.betweenness().top(1)), list(graph.closeness().top(1))], [["cy"], ["cy"]])
    assert {"ed", "flo"} in graph.leiden(seed=1).groups()
    papers = isthmus.graph.from_incidences([(1, "ann"), (1, "bob"), (2, "bob")], client=first)
    assert_equal(papers.degrees().to_dict(), {"ann": 1, "bob": 2})
    assert_equal(papers.components().groups(), [{1, 2}])
    assert_equal(isthmus.graph.read_hif(papers.to_hif(), client=first).line_graph().nodes(), [1, 2])


def pictures(_, first, __):
    import urllib.request

    import pyarrow as pa
    import pyarrow.parquet as pq

    graph = isthmus.graph.from_edges(EDGES, client=first)
    with tempfile.TemporaryDirectory() as folder:
        table, picture = Path(folder, "places.parquet"), Path(folder, "picture.png")
        pq.write_table(pa.table({"x": [1, 2, 3], "y": [2, 1, 3]}), table)
        places = isthmus.viz.points(table, client=first)
        for scene in (places, isthmus.viz.graph(graph, color=graph.components(), size=graph.degrees())):
            scene.save(picture, width=64)
            assert_equal(picture.read_bytes()[:4], b"\x89PNG")
        # A proxy of the environment has no part in this.
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with scene.serve() as served, browser.open(f"{served.url}tiles/0/0/0.png") as tile:
            assert_equal(tile.read(4), b"\x89PNG")


def machine_learning(client, first, second):
    import optuna
    from joblib import Parallel, delayed

    class Scaler:
        def __call__(self, batch):
            return [10 * item for item in batch]

    with isthmus.ml.joblib(first):
        # The array is large enough to be sent only once.
        large = np.ones(1 << 18)
        assert_equal(Parallel(n_jobs=2)(delayed(np.dot)(large, large) for _ in range(3)), [1 << 18] * 3)
    batches = isthmus.ml.map_batches(Scaler, range(3), batch_size=2, actors=1, client=first)
    assert_equal(list(batches), [[0, 10], [20]])
    study = optuna.create_study()
    isthmus.ml.optimize(study, lambda trial: trial.suggest_int("x", 3, 3), n_trials=1, client=first)
    assert_equal(study.best_value, 3)
    assert_equal(first.gang(lambda rank: rank.exchange(rank.index), size=1), [[0]])
    with tempfile.TemporaryDirectory() as folder:
        assert_equal(pipeline_run(client, first, second, folder)["length"], 8)


def pipeline_run(client, first, __, folder):
    """Its first step is random, so another run returns the same only if it finds the result."""

    def load(size):
        return os.urandom(size).hex()

    def score(load):
        return {"length": len(load)}

    pipeline = isthmus.ml.Pipeline(
        folder, affinity={"release": first.submit(os.getenv, "WORKER_NAME").result()}
    )
    pipeline.step(load)
    pipeline.step(score, metrics=True)
    run = pipeline.run(size=4, client=client)
    return run.metrics | {"load": run["load"]}


def names_that_differ(_, first, __, *names):
    """Sends each function or class to a task, which sends back its own of that name."""

    def compare(name, sent):
        own = pkgutil.resolve_name(name)
        return own, sent is own

    differences = {}
    for name, future in [(name, first.submit(compare, name, pkgutil.resolve_name(name))) for name in names]:
        if error := future.exception():
            differences[name] = repr(error)
        elif future.result() != (pkgutil.resolve_name(name), True):
            differences[name] = repr(future.result())
    return differences


def celery_tasks(*_):
    from mixed_shop import add, app

    isthmus.celery.install(app, sys.argv[1])
    assert_equal((add.s(1, 2) | add.s(4)).delay().get(interval=0.02), 7)
    assert app.control.ping(limit=1)
