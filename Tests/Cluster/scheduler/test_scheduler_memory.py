"""One bound covers the arguments, functions and results that the scheduler keeps."""

from __future__ import annotations

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.state import up

import isthmus

MIB = 1 << 20


def accepts(client: isthmus.Client, *call: object) -> bool:
    try:
        with client.detached("jobs") as batch:
            batch.submit(*call)
    except isthmus.TaskRefused as error:
        assert "--scheduler-memory" in str(error)  # noqa: PT017
        return False
    return True


def test_the_arguments_of_all_clients_share_the_bound(cluster: Cluster) -> None:
    arguments = ("--scheduler-memory", "16MiB", "--state", str(cluster.directory / "state"))
    cluster.scheduler(*arguments)
    client = cluster.client()
    assert [accepts(client, len, bytes(5 * MIB)) for _ in range(3)] == [True, True, False]
    cluster.kill("scheduler")
    cluster.scheduler(*arguments)
    assert [accepts(client, len, bytes(MIB * 3 // 4)) for _ in range(3)] == [True, True, False]

    cluster.worker()
    assert sum(future.result(DEADLINE_SECONDS) for future in client.attach("jobs")) == 11.5 * MIB
    # It is larger than the bound, but nothing else is there.
    assert accepts(client, len, bytes(17 * MIB))


def test_the_default_follows_from_the_object_memory(cluster: Cluster) -> None:
    cluster.scheduler("--object-memory", "128MiB")
    client = cluster.client()
    assert [accepts(client, len, bytes(100 * MIB)) for _ in range(4)] == [True, True, True, False]


def test_data_in_functions_counts_too(cluster: Cluster) -> None:
    cluster.scheduler("--scheduler-memory", "16MiB")
    client, data = cluster.client(), bytes(5 * MIB)
    assert [accepts(client, lambda: len(data)) for _ in range(3)] == [True, True, False]
    cluster.worker()
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("jobs")] == [5 * MIB] * 2
    eventually(lambda: accepts(client, len, bytes(8 * MIB)), "the functions are dropped")


def test_a_result_beyond_the_bound_fails_and_released_ones_make_room(cluster: Cluster) -> None:
    up(cluster, "--scheduler-memory", "16MiB", slots=1)
    client, gate = cluster.client(), cluster.directory / "gate"
    recorded = client.options(idempotent=False)
    size = client.submit(tasks.wait_for_file, str(gate), 3)
    futures = [recorded.submit(tasks.repeated, "a", size) for _ in range(7)]
    client.flush()
    gate.touch()
    errors = [future.exception(DEADLINE_SECONDS) for future in futures]
    assert errors.count(None) == 5
    assert all(isinstance(error, isthmus.LimitExceeded) for error in errors if error)
    with pytest.raises(isthmus.LimitExceeded, match="--scheduler-memory"):
        client.submit(tasks.double, 1).result(DEADLINE_SECONDS)

    del futures, errors
    eventually(lambda: not client.submit(tasks.double, 1).exception(DEADLINE_SECONDS), "there is room")
    for _ in range(7):
        assert len(recorded.submit(tasks.repeated, "a", 3).result(DEADLINE_SECONDS)) == 3 * MIB


def test_fetched_results_make_room_for_arguments(cluster: Cluster) -> None:
    up(cluster, "--scheduler-memory", "16MiB")
    client = cluster.client()
    with client.detached("done") as batch:
        batch.submit(tasks.repeated, "a", 10)
    assert len(client.attach("done")[0].result(DEADLINE_SECONDS)) == 10 * MIB
    assert accepts(client, len, bytes(5 * MIB))
