"""`--show-output`: the worker's standard error has what all tasks write."""

from __future__ import annotations

import os

import pytest
from kit.cluster import DEADLINE_SECONDS, eventually

import isthmus


def test_each_line_is_shown_once(cluster):
    def outer():
        print("before")
        isthmus.current().submit(print, "inner").result()
        print("after")

    def crash():
        os.write(2, b"last words")
        os._exit(3)

    cluster.scheduler()
    cluster.worker("--show-output")
    client = cluster.client()
    # This is more than an outcome keeps.
    many = [f"line {number:2000}" for number in range(100)]
    client.submit(print, "\n".join(many)).result(DEADLINE_SECONDS)
    client.submit(outer).result(DEADLINE_SECONDS)
    client.options(concurrency=2, mode="thread").submit(print, "concurrent").result(DEADLINE_SECONDS)
    client.submit(lambda: {}["absent"]).exception(DEADLINE_SECONDS)
    client.submit(os.write, 2, b"earlier task\n").result(DEADLINE_SECONDS)
    error = str(client.options(idempotent=False).submit(crash).exception(DEADLINE_SECONDS))
    assert "last words" in error
    assert "earlier task" not in error
    wanted = {*many, "before", "inner", "after", "concurrent", "KeyError: 'absent'", "last words"}
    eventually(lambda: wanted <= set(cluster.log("worker").splitlines()), "all is shown")
    assert sum(line in wanted for line in cluster.log("worker").splitlines()) == len(wanted)


@pytest.mark.parametrize("value", ["0", "1"])
def test_the_variable_and_the_end_of_the_worker(cluster, value):
    cluster.environment["ISTHMUS_SHOW_OUTPUT"] = value
    cluster.scheduler()
    worker = cluster.worker()
    cluster.client().submit(print, "a print").result(DEADLINE_SECONDS)
    cluster.expected_dead.add("worker")
    worker.terminate()
    worker.wait(DEADLINE_SECONDS)
    assert cluster.log("worker").count("a print") == int(value)
