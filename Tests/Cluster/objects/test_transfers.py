"""Large values go from worker to worker, and through the scheduler only if there is no other way."""

from __future__ import annotations

import concurrent.futures
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import Cluster, eventually
from kit.hosts import FIRST_ADDRESS, Host, run
from kit.network import Network
from kit.stores import MEBIBYTE, block, lose, number_of, on, runs, stores, wait_for, wait_until_empty

import isthmus


def test_a_value_is_fetched_once_and_directly(cluster: Cluster) -> None:
    Network.start(cluster).workers("maker", "user")
    client = cluster.client()
    value = on(client, "maker").submit(block, 5, 20)
    numbers = [on(client, "user").submit(number_of, value) for _ in range(10)]
    assert [number.result(60) for number in numbers] == [5] * 10
    user = wait_for(client, "user", received_bytes=20 * MEBIBYTE)
    assert (user.received_bytes < 21 * MEBIBYTE, user.relayed_bytes) == (True, 0)
    assert stores(client)["scheduler"].received_bytes == 0
    del value
    wait_until_empty(client)


@pytest.mark.long
def test_new_holders_serve_a_broadcast(cluster: Cluster) -> None:
    names = [f"user{number}" for number in range(6)]
    Network.start(cluster).workers("maker", *names)
    client = cluster.client()
    value = on(client, "maker").submit(block, 5, 32)
    assert [task.result(60) for task in [on(client, n).submit(number_of, value) for n in names]] == [5] * 6
    eventually(lambda: sum(s.sent_bytes for s in client.memory()) >= 6 * 32 * MEBIBYTE, "all have reported")
    assert stores(client)["maker"].sent_bytes < 6 * 32 * MEBIBYTE


def slow_down(cluster: Cluster) -> None:
    """Limit what the other host receives to 12 MB/s."""
    run(
        *cluster.prefix,
        "tc",
        "qdisc",
        "add",
        "dev",
        "eth0",
        "root",
        "tbf",
        "rate",
        "100mbit",
        "burst",
        "64k",
        "limit",
        "4m",
    )


@pytest.mark.parametrize("victim", ["maker", "user"])
def test_a_worker_dies_during_a_transfer(
    cluster: Cluster,
    second_host: Host,
    tmp_path: Path,
    victim: str,
) -> None:
    network, log = Network.start(cluster, FIRST_ADDRESS), tmp_path / "log"
    slow_down(cluster)
    network.workers("maker", arguments=("--label", "can=make"))
    network.workers("user", arguments=("--label", "can=use"), host=second_host)
    client = cluster.client()
    value = client.options(affinity={"can": "make"}).submit(block, 5, 32, str(log))
    number = client.options(affinity={"can": "use"}).submit(number_of, value)
    wait_for(client, "user", received_bytes=1)
    cluster.kill(victim)
    network.workers("next", arguments=("--label", "can=make" if victim == "maker" else "can=use"))
    assert number.result(60) == 5
    assert len(runs(log)) == (2 if victim == "maker" else 1)


def test_holders_die_during_a_broadcast(cluster: Cluster) -> None:
    names = [f"user{number}" for number in range(5)]
    Network.start(cluster).workers(*names)
    client = cluster.client()
    value = client.submit(block, 5, 64)
    concurrent.futures.wait([value])
    maker = eventually(lambda: [s.name for s in client.memory() if s.objects], "it is stored")[0]
    numbers = [on(client, name).submit(number_of, value) for name in names if name != maker]
    wait_for(client, maker, sent_bytes=64 * MEBIBYTE)
    lose(cluster, maker)
    assert [number.result(60) for number in numbers] == [5] * 4


@pytest.mark.needs("nftables")
def test_a_value_behind_a_firewall_is_relayed(cluster: Cluster, second_host: Host) -> None:
    network = Network.start(cluster, FIRST_ADDRESS)
    second_host.add_filter("test", "tcp flags & (syn | ack) == syn drop")
    network.workers("maker", host=second_host)
    network.workers("user")
    client = cluster.client()
    values = [on(client, "maker").submit(block, number, 8) for number in range(3)]
    assert [on(client, "user").submit(number_of, value).result(60) for value in values] == [0, 1, 2]
    wait_for(client, "user", relayed_bytes=24 * MEBIBYTE)
    assert cluster.log("user").count("relayed by the scheduler") == 1
    assert "relayed" in cluster.verb("status").stdout


def test_what_a_holder_without_a_port_sends_counts_as_relayed(cluster: Cluster) -> None:
    Network.start(cluster).workers("maker", "user", arguments=("--transfer-listen", "none"))
    client = cluster.client()
    value, put = on(client, "maker").submit(block, 5, 4), client.put(block(6, 4))
    assert [on(client, "user").submit(number_of, each).result(60) for each in (value, put)] == [5, 6]
    assert number_of(value.result(60)) == 5
    assert wait_for(client, "user", received_bytes=8 * MEBIBYTE).relayed_bytes // MEBIBYTE == 4
    assert wait_for(client, "scheduler", received_bytes=4 * MEBIBYTE).relayed_bytes == 0
    assert "--transfer-listen" in cluster.verb("status").stdout


@pytest.mark.parametrize("route", ["direct", "relayed"])
@pytest.mark.needs("nftables")
def test_small_tasks_pass_a_transfer_on_a_slow_link_with_loss(
    cluster: Cluster,
    second_host: Host,
    route: str,
) -> None:
    network = Network.start(cluster, FIRST_ADDRESS)
    second_host.add_filter("test", "numgen random mod 200 0 drop")
    slow_down(cluster)
    network.workers("maker", arguments=("--transfer-listen", "none") if route == "relayed" else ())
    network.workers("user", host=second_host)
    client = cluster.client()
    user = on(client, "user")
    value = on(client, "maker").submit(block, 5, 48)
    assert user.submit(abs, -1).result(60) == 1
    number = user.submit(number_of, value)
    wait_for(client, "user", received_bytes=1)
    assert [user.submit(abs, -n).result(60) for n in range(5)] == list(range(5))
    assert not number.done()
    assert number.result(60) == 5
    assert "worker lost" not in cluster.log("scheduler")


def test_a_recursion_with_large_arguments_needs_no_process_for_each_level(cluster: Cluster) -> None:
    def descend(depth: int, value: Any) -> Any:
        return isthmus.get_client().submit(descend, depth - 1, value).result() if depth else value

    network = Network.start(cluster)
    network.workers("a", arguments=("--waiting-max", "8"))
    assert number_of(cluster.client().submit(descend, 20, block(7)).result(120)) == 7
