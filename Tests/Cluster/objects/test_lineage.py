"""A large value comes back when its holders die: it is computed again, or it had a second copy."""

from __future__ import annotations

import concurrent.futures
import dataclasses
import os
import random
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import RELEASE, Cluster, eventually
from kit.stores import (
    block,
    late_child,
    lose,
    mixed,
    number_of,
    on,
    once,
    plus,
    runs,
    start_workers,
    stores,
    wait_until_empty,
)

import isthmus


@pytest.fixture
def client(cluster: Cluster) -> isthmus.Client:
    cluster.scheduler("--worker-lease", "1")
    start_workers(cluster, "first")
    return cluster.client()


def replace(cluster: Cluster, name: str = "first", by: str = "second") -> None:
    lose(cluster, name)
    start_workers(cluster, by)


@pytest.mark.timing
def test_only_what_is_needed_runs_again(cluster: Cluster, client: isthmus.Client, tmp_path: Path) -> None:
    log = tmp_path / "log"
    value = client.submit(block, 1, 2, str(log))
    unused = client.submit(plus, value, 1_000, str(log))
    step = client.submit(abs, -10)
    for number in (step, 100):
        value = client.submit(plus, value, number, str(log))
    del step
    concurrent.futures.wait([value, unused])
    eventually(lambda: stores(client)["first"].objects == 2, "the values in between are freed")
    log.write_text("")
    replace(cluster)
    assert client.submit(abs, 0).result(60) == 0
    assert runs(log) == []
    assert [client.submit(number_of, value).result(60) for _ in range(3)] == [111] * 3
    assert runs(log) == [1, 10, 100]
    del value, unused
    wait_until_empty(client)
    eventually(lambda: cluster.listing("status")["tasks"]["kept"] == 0, "the lineage is freed")


@pytest.mark.timing
def test_a_client_gets_a_value_that_was_lost(cluster: Cluster, client: isthmus.Client) -> None:
    offset = 5
    # Large arguments, a value that was put, and functions that the client has forgotten by then.
    values = [client.submit(lambda a, b: a + b[0] + offset, block(1), client.put(block(n))) for n in range(4)]
    concurrent.futures.wait(values)
    offset = 6
    replace(cluster)
    assert [number_of(value.result(60)) for value in values] == [6, 7, 8, 9]


def test_a_task_gives_up_the_only_slot_for_a_lost_value(cluster: Cluster, tmp_path: Path) -> None:
    made, gate, log = (tmp_path / name for name in ("made", "gate", "log"))
    cluster.scheduler("--worker-lease", "3")
    start_workers(cluster, "parent", "child")
    parent = on(cluster.client(), "parent").submit(late_child, str(made), str(gate), str(log))
    eventually(made.exists, "the value is made")
    lose(cluster, "child")
    gate.touch()
    assert parent.result(60) == 6
    assert runs(log) == [6, 6]


@pytest.mark.timing
def test_a_long_chain_runs_again_only_in_part(
    cluster: Cluster, client: isthmus.Client, tmp_path: Path
) -> None:
    log = tmp_path / "log"
    value = client.submit(block, 0)
    for _ in range(300):
        value = client.submit(plus, value, 1, str(log))
    concurrent.futures.wait([value])
    replace(cluster)
    assert number_of(value.result(60)) == 300
    assert 300 < len(runs(log)) < 400


@pytest.mark.parametrize("step", [1, -1], ids=["first to last", "last to first"])
@pytest.mark.timing
def test_values_that_share_a_chain_run_it_again_only_once(
    cluster: Cluster, client: isthmus.Client, tmp_path: Path, step: int
) -> None:
    log = tmp_path / "log"
    link, leaves = client.submit(block, 0), []
    for _ in range(20):
        link = client.submit(plus, link, 1, str(log))
        leaves.append(client.submit(plus, link, 100, str(log)))
    del link
    concurrent.futures.wait(leaves)
    eventually(lambda: stores(client)["first"].objects == 20, "the chain is freed")
    log.write_text("")
    replace(cluster)
    numbers = [client.submit(number_of, leaf).result(60) for leaf in leaves[::step]]
    assert numbers[::step] == list(range(101, 121))
    assert sorted(runs(log)) == [1] * 20 + [100] * 20
    eventually(lambda: stores(client)["second"].objects == 20, "the chain is freed again")


@pytest.mark.parametrize("others", [(), ("other",)], ids=["at the scheduler", "at a worker"])
@pytest.mark.parametrize("options", [{"idempotent": False}, {"replicas": 2}], ids=str)
@pytest.mark.timing
def test_a_second_copy_exists_when_the_task_is_done(
    cluster: Cluster, client: isthmus.Client, tmp_path: Path, others: tuple[str, ...], options: dict[str, Any]
) -> None:
    log = tmp_path / "log"
    start_workers(cluster, *others)
    value = on(client, "first", **options).submit(block, 7, 32, str(log))
    concurrent.futures.wait([value])
    cluster.kill("first")
    assert number_of(value.result(60)) == 7
    assert runs(log) == [7]


@pytest.mark.timing
def test_a_copy_is_replaced_and_a_loss_is_named(cluster: Cluster, client: isthmus.Client) -> None:
    start_workers(cluster, "second", "third")
    value = on(client, "first", idempotent=False, name="precious").submit(block, 7)
    concurrent.futures.wait([value])
    lose(cluster, "first")
    eventually(lambda: all(stores(client)[n].objects for n in ("second", "third")), "two copies again")
    eventually(
        lambda: (
            "second, third"
            in cluster.verb("explain", value.task_id).stdout.replace("third, second", "second, third")
        ),
        "both are known",
    )
    for name in ("second", "third"):
        cluster.processes[name].send_signal(signal.SIGSTOP)
    lose(cluster, "second")
    replace(cluster, "third", by="fourth")
    for future in (client.submit(number_of, value), value):
        with pytest.raises(isthmus.ValueLost, match=rf"{value.task_id} \(precious\).*idempotent=False"):
            future.result(60)
    assert client.submit(abs, -1).result(60) == 1


@pytest.mark.timing
def test_a_value_that_was_read_or_used_does_not_change(cluster, client, tmp_path):
    @dataclasses.dataclass
    class Row:
        number: int
        text: str

    def table():
        return [Row(number, str(number) * 1_000) for number in range(1_000)], {"ones": np.ones(1 << 20)}

    source = tmp_path / "source"
    source.write_bytes(bytes(2 << 20))
    read, used, unseen = (client.submit(os.urandom, 2 << 20) for _ in range(3))
    shrunk, same = client.submit(Path.read_bytes, source), client.submit(table)
    assert len(read.result(60)) == 2 << 20
    assert client.gather([client.submit(len, value) for value in (used, shrunk, same)]) == [2 << 20] * 2 + [2]
    concurrent.futures.wait([unseen])
    source.write_bytes(b"small")
    replace(cluster)
    for future in (client.submit(len, read), used, shrunk):
        with pytest.raises(isthmus.ValueLost, match="differs from the value that was already read or used"):
            future.result(60)
    assert same.result(60)[0] == table()[0]
    assert len(unseen.result(60)) == 2 << 20
    eventually(lambda: stores(client)["second"].objects == 2, "the refused values are freed")


@pytest.mark.timing
def test_a_failed_recomputation_is_reported_and_can_be_repeated(
    cluster: Cluster, client: isthmus.Client, tmp_path: Path
) -> None:
    marker = tmp_path / "marker"
    value = client.submit(plus, client.submit(once, str(marker)), 1)
    concurrent.futures.wait([value])
    replace(cluster)
    with pytest.raises(isthmus.ValueLost, match=rf"{value.task_id}.*FileExistsError"):
        client.submit(number_of, value).result(60)
    marker.unlink()
    assert client.submit(number_of, value).result(60) == 4


@pytest.mark.timing
def test_result_asks_again_for_a_lost_value(cluster: Cluster, client: isthmus.Client, tmp_path: Path) -> None:
    marker = tmp_path / "marker"
    value = client.submit(once, str(marker))
    concurrent.futures.wait([value])
    replace(cluster)
    for _ in range(2):
        with pytest.raises(isthmus.ValueLost, match="FileExistsError"):
            value.result(60)
    marker.unlink()
    assert client.submit(number_of, value).result(60) == 3
    assert number_of(value.result(60)) == 3
    assert value.result() is value.result()
    assert value.exception() is None


@pytest.mark.usefixtures("client")
@pytest.mark.timing
def test_swift_asks_again_for_a_lost_value(cluster: Cluster, tmp_path: Path) -> None:
    marker = tmp_path / "marker"
    command = ["timeout", "60", str(RELEASE / "TestFunctions"), "refetch", cluster.address, str(marker)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout is not None
        lines = program.stdout

        def answer() -> str:
            print(file=program.stdin, flush=True)
            return str(lines.readline().strip())

        assert lines.readline().startswith("ended")
        replace(cluster)
        assert [answer(), answer()] == ["lost", "lost"]
        marker.unlink()
        assert answer() == "value 3"


def test_a_drain_without_room_says_why_it_waits(cluster: Cluster) -> None:
    cluster.scheduler("--object-memory", "8MiB", "--spill-max", "0")
    start_workers(cluster, "first")
    client = cluster.client()
    values = [client.submit(block, number, 4) for number in range(5)]
    concurrent.futures.wait(values)
    cluster.expected_dead.add("first")
    assert cluster.verb("drain", stores(client)["first"].session).returncode == 0
    why = "it drains, and no other store has room"
    eventually(lambda: why in cluster.log("scheduler"), "the log says why")
    assert why in cluster.verb("status").stdout
    assert any(why in cluster.verb("explain", value.task_id).stdout for value in values)
    start_workers(cluster, "second")
    assert cluster.processes["first"].wait(20) == 0
    assert cluster.log("scheduler").count(why) == 1


@pytest.mark.timing
def test_values_of_both_languages_come_back(cluster: Cluster) -> None:
    cluster.scheduler("--worker-lease", "1")
    arguments = ("--swift", str(RELEASE / "TestFunctions"))
    start_workers(cluster, "first", arguments=arguments)
    client = cluster.client()
    same = client.submit(isthmus.swift("sameData"), client.submit(bytes, 3 << 20))
    unconverted = client.submit(bytes, 2 << 20)
    concurrent.futures.wait([same, unconverted])
    lose(cluster, "first")
    start_workers(cluster, "second", arguments=arguments)
    assert client.submit(isthmus.swift("countBytes"), [same, unconverted]).result(60) == 5 << 20


@pytest.mark.parametrize("how", ["signal", "verb"])
@pytest.mark.timing
def test_a_worker_that_drains_hands_its_values_over(
    cluster: Cluster, client: isthmus.Client, tmp_path: Path, how: str
) -> None:
    log = tmp_path / "log"
    values = [client.submit(block, number, 2, str(log)) for number in range(20)]
    concurrent.futures.wait(values)
    cluster.expected_dead.add("first")
    if how == "signal":
        cluster.processes["first"].terminate()
    else:
        start_workers(cluster, "second")
        assert cluster.verb("drain", stores(client)["first"].session).returncode == 0
    assert cluster.processes["first"].wait(20) == 0
    assert [number_of(value.result(60)) for value in values] == list(range(20))
    assert len(runs(log)) == 20


@pytest.mark.timing
def test_the_values_of_a_killed_client_are_freed(cluster: Cluster, client: isthmus.Client) -> None:
    program = f"""
import sys, isthmus
client = isthmus.Client({cluster.address!r})
values = [client.put(bytes(1 << 22)), client.submit(bytes, 1 << 22)]
sys.stdin.read()
"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as other:
        eventually(lambda: sum(store.objects for store in client.memory()) == 2, "both are stored")
        other.kill()
    wait_until_empty(client)


@pytest.mark.timing
def test_a_graph_survives_holders_that_die_at_any_time(cluster: Cluster, client: isthmus.Client) -> None:
    start_workers(cluster, "0", "1", arguments=("--object-memory", "24MiB"))
    chance = random.Random(1)
    expected = [block(number) for number in range(6)]
    layer = [client.put(value) for value in expected]
    marks = []
    for _ in range(20):
        pairs = [chance.sample(range(6), 2) for _ in range(6)]
        expected = [mixed(expected[a], expected[b]) for a, b in pairs]
        layer = [client.submit(mixed, layer[a], layer[b]) for a, b in pairs]
        marks.append(client.submit(len, layer[0]))
    # A task that is on three dying workers is given up as their likely cause.
    for victim, mark in enumerate((marks[4], marks[12])):
        mark.result(60)
        cluster.kill(str(victim))
    assert all(np.array_equal(value.result(60), right) for value, right in zip(layer, expected, strict=True))


@pytest.mark.timing
def test_persisted_parts_are_computed_again(cluster: Cluster, client: isthmus.Client) -> None:
    import dask.array as da

    shared = np.arange(250_000)
    parts = da.zeros(1_000_000, dtype=int, chunks=250_000).map_blocks(partial(np.add, shared), dtype=int)
    kept = client.persist(parts)
    assert client.compute(kept.sum()).result(60) == 4 * shared.sum()
    replace(cluster)
    assert client.compute(kept.max()).result(60) == shared.max()
