"""One short use of each feature. The functions are local, so that they travel by value."""

from __future__ import annotations

import asyncio
import os
import subprocess
import time

import numpy as np
import pytest
from kit.cluster import BINARY, eventually

import isthmus

FEATURES = {}


def feature(function):
    FEATURES[function.__name__] = function
    return function


@feature
def gang(client, _):
    assert client.gang(lambda rank: sum(rank.exchange(rank.index)), size=4) == [6] * 4


@feature
def tasks(client, _):
    assert list(client.map(abs, range(-3, 0))) == [3, 2, 1]
    assert client.submit(len, client.put("four")).result() == 4
    with pytest.raises(ZeroDivisionError):
        client.submit(divmod, 1, 0).result()


@feature
def large_values(client, _):
    parts = [client.options(spread=True).submit(np.full, 1 << 20, number) for number in range(4)]
    assert (client.submit(sum, parts).result() == 6).all()


@feature
def nested_tasks(client, _):
    assert client.submit(lambda: isthmus.current().submit(pow, 2, 5).result()).result() == 32


@feature
def cached_tasks(client, _):
    cached = client.options(cache=True)
    assert cached.submit(pow, 3, 4).result() == 81
    again = cached.submit(pow, 3, 4)
    assert (again.result(), again.outcome.detail) == (81, "cached")


@feature
def actors(client, _):
    with client.actor(list, [1]) as numbers:
        numbers.append(2)
        assert numbers.copy().result() == [1, 2]


@feature
def streams(client, _):
    assert list(client.stream(lambda: (yield from "abc"))) == ["a", "b", "c"]


@feature
def concurrency(client, _):
    view = client.options(mode="asyncio", concurrency=8)
    assert list(view.map(asyncio.sleep, [0] * 3, range(3))) == [0, 1, 2]
    assert client.options(mode="thread", concurrency=8).submit(abs, -1).result() == 1


@feature
def commands_and_swift(client, _):
    assert client.submit(isthmus.command("echo", "hello")).result().stdout == b"hello\n"
    assert client.submit(isthmus.swift("add1"), 1).result() == 2


@feature
def services_in_a_task(client, _):
    def book():
        own = isthmus.current()
        with own.lock("ledger"):
            own.cache("prices").put("tea", 4)
            own.queue("orders").put(7).result()

    client.submit(book).result()
    assert client.cache("prices").get("tea") == 4
    assert next(iter(client.queue("orders").consume(timeout=60))).value == 7


@feature
def schedules(client, _):
    beats = client.counter("beats")
    heart = client.schedule("heart", 0.1, lambda counter: counter.add(1), beats)
    assert beats.wait(2) >= 2
    assert heart.remove()


@feature
def output_and_metrics(client, folder):
    def talk():
        isthmus.metrics.counter("words_total").add(3)
        print("so far", flush=True)
        while not os.path.exists(folder / "heard"):
            time.sleep(0.02)

    def command(*words):
        return subprocess.run(
            [BINARY, *words, "--control", client.control], capture_output=True, check=False
        ).stdout

    future = client.submit(talk)
    try:
        eventually(lambda: b"so far" in command("output", future.task_id), "the running task is heard")
    finally:
        (folder / "heard").touch()
    future.result()
    assert "so far" in str(future.output)
    eventually(lambda: b"words_total" in command("status", "--metrics"), "the metric arrives")


@feature
def shipped_code(client, folder):
    (module := folder / "rates.py").write_text("VAT = 19")
    with isthmus.Client(client.address, py_modules=[module]) as other:
        assert other.submit(lambda: __import__("rates").VAT).result() == 19


@feature
def dask_collections(client, _):
    import dask.bag

    assert client.compute(dask.bag.range(10, 2).sum()).result() == 45


@feature
def joblib_calls(client, _):
    import joblib

    with isthmus.ml.joblib(client):
        assert joblib.effective_n_jobs(-1) == 4
        assert joblib.Parallel(-1)(joblib.delayed(abs)(-number) for number in range(3)) == [0, 1, 2]


@feature
def optuna_search(client, _):
    import optuna

    study = optuna.create_study()
    isthmus.ml.optimize(study, lambda trial: trial.suggest_int("x", 3, 3), n_trials=2, client=client)
    assert [trial.value for trial in study.trials] == [3, 3]


@feature
def batch_inference(client, _):
    class Model:
        def __call__(self, batch):
            return sum(batch)

    assert list(isthmus.ml.map_batches(Model, range(5), batch_size=2, client=client)) == [1, 5, 4]


@feature
def pipelines(_, folder):
    pipeline = isthmus.ml.Pipeline(folder)

    @pipeline.step
    def double(size):
        return 2 * size

    assert pipeline.run(size=5)["double"] == 10
    assert pipeline.run(size=5).computed == []


@feature
def graphs(client, _):
    graph = isthmus.graph.from_edges([("a", "b"), ("b", "c")], client=client)
    assert graph.shortest_path("a", "c") == ["a", "b", "c"]


@feature
def pictures(client, folder):
    points = client.submit(lambda: {"x": np.arange(9.0), "y": np.arange(9.0)})
    isthmus.viz.points([points], "x", "y", client=client).save(folder / "points.png", width=16)
    assert (folder / "points.png").read_bytes().startswith(b"\x89PNG")
