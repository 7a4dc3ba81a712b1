"""What batches keep is bounded, however a web application uses them."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.state import lines, up

import isthmus
from isthmus._tasks import batches


def names(client: isthmus.Client) -> list[str]:
    return [batch.name for batch in client.batches()]


def settled(client: isthmus.Client) -> bool:
    return not any(batch.unfinished or batch.connected for batch in client.batches())


def request(client: isthmus.Client, name: str, number: int = 1) -> None:
    with client.detached(name) as batch:
        batch.submit(tasks.double, number)
    eventually(lambda: settled(client), "the request has ended")


def kill_when_stored(cluster: Cluster, client: isthmus.Client) -> None:
    """Nothing confirms that a goodbye is stored, but a later task is stored after it."""
    client.submit(tasks.double, 0).result(DEADLINE_SECONDS)
    cluster.kill("up")


def test_the_oldest_sessions_give_way_and_fetched_ones_first(cluster: Cluster) -> None:
    up(cluster, "--results-sessions", "3")
    client = cluster.client()
    for number in range(3):
        request(client, str(number), number)
    assert client.attach("1")[0].result(DEADLINE_SECONDS) == 2
    request(client, "3", 3)
    assert names(client) == ["0", "2", "3"]
    assert "--results-sessions" not in cluster.log("up")

    kill_when_stored(cluster, client)
    up(cluster, "--results-sessions", "3")
    request(client, "4", 4)
    assert names(client) == ["2", "3", "4"]
    assert [client.attach(name)[0].result(DEADLINE_SECONDS) for name in "234"] == [4, 6, 8]
    assert "--results-sessions" in cluster.log("up")


@pytest.mark.parametrize("name", ["web", None])
def test_a_client_that_fills_the_room_loses_its_own_results(cluster, name):
    up(cluster, "--results-sessions", "5")
    reader, server = cluster.client(), cluster.client()
    for number in range(2):
        request(reader, f"night {number}", number)
    for number in range(8):
        request(server, name, number)
    assert [reader.attach(f"night {number}")[0].result(DEADLINE_SECONDS) for number in range(2)] == [0, 2]
    assert sum(batch.sessions for batch in reader.batches()) == 5


def test_a_program_with_a_process_for_each_request_loses_its_own_results(cluster, tmp_path):
    up(cluster, "--results-sessions", "2")
    reader, script = cluster.client(), tmp_path / "handle.py"
    script.write_text(
        "import isthmus, sys\n"
        "with isthmus.Client(sys.argv[1]) as client, client.detached(sys.argv[2]) as batch:\n"
        "    batch.submit(abs, -1)\n"
    )
    request(reader, "night")
    for name in "abc":
        subprocess.run([sys.executable, script, reader.address, name], check=True, timeout=DEADLINE_SECONDS)
        eventually(lambda: settled(reader), "the request has ended")
    assert names(reader) == ["night", "c"]
    with pytest.raises(isthmus.UnknownBatch, match="--results-sessions"):
        reader.attach("a")


def test_the_unfinished_sessions_of_a_program_neither_displace_nor_refuse_another(cluster, tmp_path):
    up(cluster, "--results-sessions", "3")
    server, gate, script = cluster.client(), tmp_path / "gate", tmp_path / "night.py"
    script.write_text(
        "import isthmus, sys\n"
        "with isthmus.Client(sys.argv[1]) as client, client.detached('night') as batch:\n"
        "    batch.put(7)\n"
    )
    for _ in range(3):
        with server.detached("web") as batch:
            batch.submit(tasks.wait_for_file, str(gate), 1)
    eventually(lambda: not server.batches()[0].connected, "the clients have left")
    subprocess.run([sys.executable, script, server.address], check=True, timeout=DEADLINE_SECONDS)
    with pytest.raises(isthmus.ClusterError, match="--results-sessions"), server.detached("web") as batch:
        batch.submit(tasks.double, 2)
    gate.touch()
    eventually(lambda: settled(server), "the tasks end")
    assert server.attach("night")[0].result(DEADLINE_SECONDS) == 7


def test_a_result_that_has_given_way_keeps_its_place_as_an_error(cluster):
    up(cluster, "--results-sessions", "2")
    client = cluster.client()
    for number in range(3):
        request(client, "web", number)
    lost, *kept = client.attach("web")
    with pytest.raises(isthmus.TaskLost, match="--results-sessions"):
        lost.result(DEADLINE_SECONDS)
    assert [future.result(DEADLINE_SECONDS) for future in kept] == [2, 4]
    client.forget("web")
    request(client, "web")
    assert len(client.attach("web")) == 1


def test_attach_fails_for_dropped_results_also_after_a_restart(cluster):
    up(cluster, "--results-retention", "0.1")
    client = cluster.client()
    with client.detached("night") as batch:
        batch.submit(tasks.double, 1)
        # A large value is only fetched on request.
        batch.submit(tasks.repeated, "a", 2)
    eventually(lambda: settled(client), "the tasks end")
    assert client.attach("night")[0].result(DEADLINE_SECONDS) == 2
    eventually(lambda: client.batches()[0].finished == 1, "the fetched result is dropped")
    with pytest.raises(isthmus.ServiceError, match="no longer keeps 1 of its tasks"):
        client.attach("night")
    assert "pass --skip-missing" in cluster.verb("results", "night").stderr
    kill_when_stored(cluster, client)
    up(cluster)
    with pytest.raises(isthmus.ServiceError, match="no longer keeps 1 of its tasks"):
        client.attach("night")
    assert len(client.attach("night", skip_missing=True)) == 1
    assert len(cluster.listing("results", "night", "--skip-missing")["tasks"]) == 1
    client.forget("night")
    request(client, "night")
    assert len(client.attach("night")) == 1


def test_attach_fails_for_fetched_sessions_that_have_given_way(cluster):
    up(cluster, "--results-sessions", "2")
    client = cluster.client()
    for number in range(2):
        request(client, "web", number)
        assert client.attach("web")[-1].result(DEADLINE_SECONDS) == 2 * number
    request(client, "web")
    with pytest.raises(isthmus.ServiceError, match="no longer keeps 1 of its tasks"):
        client.attach("web")
    assert len(client.attach("web", skip_missing=True)) == 2


def test_sessions_with_unfinished_tasks_do_not_give_way(cluster: Cluster) -> None:
    arguments = ("--results-sessions", "2", "--state", str(cluster.directory / "state"))
    cluster.scheduler(*arguments)
    client = cluster.client()
    for number in range(2):
        with client.detached("web") as batch:
            batch.submit(tasks.double, number)
            batch.submit(tasks.double, number + 10)
    eventually(lambda: not client.batches()[0].connected, "the clients have left")
    with pytest.raises(isthmus.ClusterError, match="--results-sessions"), client.detached("web") as batch:
        batch.submit(tasks.double, 2)

    # The functions of clients that have left are still there for their tasks.
    cluster.kill("scheduler")
    cluster.scheduler(*arguments)
    cluster.worker()
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("web")] == [0, 20, 2, 22]
    request(client, "later")


def test_unread_results_expire_also_after_a_restart(cluster: Cluster) -> None:
    up(cluster, "--results-expiry", "never")
    client = cluster.client()
    request(client, "before")
    kill_when_stored(cluster, client)
    up(cluster, "--results-expiry", "0.2")
    request(client, "after")
    staying = client.detached("staying")
    staying.submit(tasks.double, 1).result(DEADLINE_SECONDS)
    eventually(lambda: [batch.finished for batch in client.batches()] == [0], "all results expire")
    staying.shutdown()
    with pytest.raises(isthmus.UnknownBatch, match="--results-expiry"):
        client.attach("before")


def test_discarded_results_are_gone_when_their_tasks_have_run(cluster: Cluster) -> None:
    up(cluster)
    client, gate, log = cluster.client(), cluster.directory / "gate", cluster.directory / "log"
    with client.detached("mail", discard_results=True) as batch:
        batch.submit(tasks.append, str(log), batch.submit(tasks.wait_for_file, str(gate), "sent"))
    eventually(lambda: not client.batches()[0].connected, "the client has left")
    kill_when_stored(cluster, client)
    up(cluster)
    assert client.batches()[0].unfinished == 2
    gate.touch()
    eventually(lambda: not client.batches(), "nothing is left")
    assert lines(log) == ["sent"]

    with client.detached("service", discard_results=True) as batch:
        held = batch.submit(tasks.repeated, "a", 2)
        for number in range(20):
            assert batch.submit(tasks.double, number).result(DEADLINE_SECONDS) == 2 * number
        eventually(lambda: client.batches()[0].finished == 1, "only what has a future is kept")
        assert batch.submit(len, held).result(DEADLINE_SECONDS) == 2 << 20
    with pytest.raises(TypeError, match="discard_results"):
        client.detached(discard_results="no")


def graph(parts: int, size: int, gate: Path) -> object:
    wait, make, measure, add = (isthmus.task(one).delayed for one in (tasks.wait_for_file, bytes, len, sum))
    opened = wait(str(gate), size)
    return add([measure(make(opened)) for _ in range(parts)])


def test_large_inner_values_of_a_graph_go_when_its_result_is_read(cluster: Cluster) -> None:
    up(cluster)
    client, gate = cluster.client(), cluster.directory / "gate"
    with client.detached("graph") as batch:
        batch.compute(graph(3, 2 << 20, gate))
    eventually(lambda: not client.batches()[0].connected, "the client has left")
    gate.touch()
    eventually(lambda: settled(client), "the graph ends")
    futures = client.attach("graph")
    assert len(futures) == 8
    assert futures[-1].result(DEADLINE_SECONDS) == 6 << 20
    eventually(lambda: client.batches()[0].bytes < 10_000, "the inner values are released")
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("graph")] == [2 << 20] * 4 + [6 << 20]

    with client.detached("own") as batch:
        assert batch.compute(graph(3, 2 << 20, gate)).result(DEADLINE_SECONDS) == 6 << 20
        eventually(lambda: client.batches()[1].bytes < 10_000, "they are released while the client stays")


def test_inner_values_never_keep_later_batches_out(cluster: Cluster) -> None:
    cluster.scheduler("--results-max", "1MiB")
    cluster.worker()
    client, gate = cluster.client(), cluster.directory / "gate"
    with client.detached("graph") as batch:
        batch.compute(graph(60, 50_000, gate))
    gate.touch()
    eventually(lambda: settled(client), "the graph ends")
    request(client, "later")
    assert client.attach("graph")[-1].result(DEADLINE_SECONDS) == 3_000_000


def test_inner_values_do_not_give_way_while_a_reader_attaches(cluster, monkeypatch):
    cluster.scheduler("--results-max", "1MiB")
    cluster.worker()
    client, gate = cluster.client(), cluster.directory / "gate"
    gate.touch()
    with client.detached("graph") as batch:
        batch.compute(graph(10, 50_000, gate))
    eventually(lambda: settled(client), "the graph ends")
    describe = batches._describe

    def describe_and_take_the_room(*arguments):
        sessions = describe(*arguments)
        later.submit(bytes, 900_000).result(DEADLINE_SECONDS)
        later.submit(abs, 1).exception(DEADLINE_SECONDS)
        return sessions

    monkeypatch.setattr(batches, "_describe", describe_and_take_the_room)
    with client.detached("later") as later:
        futures = client.attach("graph")
    assert {future.exception(DEADLINE_SECONDS) for future in futures} == {None}
