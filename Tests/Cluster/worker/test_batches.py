"""A task that misbehaves in a backlog harms no other, although executors get these tasks in batches."""

from __future__ import annotations

from concurrent.futures.process import BrokenProcessPool
from functools import partial

import cluster_tasks as tasks
import pytest
from kit.cluster import eventually

import isthmus

#: Batches begin when tasks have waited for 100 ms. Several are odd, since one may be first in a batch.
ODD = (120, 161, 202)
COUNT = 260


def backlog(client, trace, odd):
    """Tasks of one function and 2 ms, of which a few call `odd`."""

    def step(number):
        tasks.append(str(trace), str(number))
        return odd(number) if number in ODD else tasks.sleep_then(0.002, number)

    return [client.submit(step, number) for number in range(COUNT)]


def check_the_others(futures, trace):
    others = [number for number in range(COUNT) if number not in ODD]
    assert [futures[number].result(60) for number in others] == others
    assert sorted(number for number in map(int, trace.read_text().split()) if number not in ODD) == others


def test_long_tasks_hold_up_neither_earlier_results_nor_later_tasks(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker(slots=len(ODD) + 1)
    gate, trace = tmp_path / "gate", tmp_path / "trace"
    futures = backlog(cluster.client(), trace, partial(tasks.wait_for_file, str(gate)))
    check_the_others(futures, trace)
    eventually(lambda: all(futures[number].running() for number in ODD), "their starts are reported")
    gate.touch()
    assert tuple(futures[number].result(60) for number in ODD) == ODD


def test_a_running_task_can_be_cancelled(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "trace"
    futures = backlog(cluster.client(), trace, partial(tasks.wait_for_file, str(tmp_path / "never")))
    for number in ODD:
        eventually(lambda last=str(number): trace.exists() and last in trace.read_text().split(), "it runs")
        assert futures[number].cancel(running=True)
    check_the_others(futures, trace)


@pytest.mark.parametrize(
    ("fatal", "reason"),
    [(tasks.segfault, "SIGSEGV"), (partial(tasks.eat, 120), "memory")],
    ids=["crash", "memory"],
)
def test_only_the_task_that_ends_its_executor_is_blamed(cluster, tmp_path, fatal, reason):
    cluster.scheduler()
    cluster.worker("--memory-max", "100MB")
    trace = tmp_path / "trace"
    futures = backlog(cluster.client().options(retries=0), trace, lambda _: fatal())
    check_the_others(futures, trace)
    for number in ODD:
        with pytest.raises(BrokenProcessPool, match=reason):
            futures[number].result(60)


def test_a_task_may_wait_for_a_nested_one(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "trace"
    futures = backlog(cluster.client(), trace, lambda n: isthmus.current().submit(tasks.double, n).result(60))
    check_the_others(futures, trace)
    assert [futures[number].result(60) for number in ODD] == [2 * number for number in ODD]


def test_tasks_that_make_way_for_another_keep_their_attempt_number(cluster):
    def attempt():
        return tasks.sleep_then(0.002, isthmus.get_task().attempt)

    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    futures = [client.submit(attempt) for _ in range(2 * COUNT)]
    for number in ODD:
        futures[number].result(60)
        assert cluster.client().options(idempotent=False).submit(tasks.double, 1).result(60) == 2
    assert {(future.result(60), future.outcome.attempt) for future in futures} == {(1, 1)}
