"""The entries of a cache while workers come, drain and die, and while the scheduler changes."""

from __future__ import annotations

import contextlib
import functools
import shutil
import signal
import socket
import subprocess
import sys
import threading
from pathlib import Path

import numpy as np
import pytest
from kit.cache import ENTRIES, LEVELS, filled, is_whole, listed, neighbours, node_of, settle
from kit.cluster import RELEASE, STORED, eventually
from kit.monitor import metric, view
from kit.network import Network
from kit.state import addresses, start
from kit.stores import MEBIBYTE, block, lose, number_of, on, start_workers

import isthmus


@pytest.mark.parametrize("way", ["one machine", "tcp", "relayed"])
@pytest.mark.long_cases("relayed", "one")
def test_entries_survive_each_change_of_the_workers(cluster, way):
    network = Network.start(cluster, shares=way == "one machine")
    options = ("--transfer-listen", "none") if way == "relayed" else ()
    network.workers("a", "b", arguments=options)
    client = cluster.client()
    caches = [filled(client, level, consistency=level, replicas=2) for level in LEVELS]
    network.workers("c", arguments=options)
    settle(cluster, 3, *LEVELS)
    cluster.kill("a")
    # The task has no key for the scheduler, and needs none.
    assert [on(client, "c").submit(is_whole, cache).result(60) for cache in caches] == [True] * 4
    settle(cluster, 2, *LEVELS)
    network.workers("d", arguments=options)
    for name in "bc":
        cluster.expected_dead.add(name)
        cluster.processes[name].terminate()
    assert [cluster.processes[name].wait(60) for name in "bc"] == [0, 0]
    assert all(map(is_whole, caches))
    assert [listed(cluster, level)["lost_shards"] for level in LEVELS] == [0] * 4


@pytest.mark.parametrize("end", ["drains", "dies"])
def test_a_computation_that_outlasts_its_primary_undoes_no_write(cluster, end):
    network = Network.start(cluster)
    network.workers("a")
    cache = cluster.client().cache("c", consistency="sequential", replicas=2)

    def change_the_primary():
        cache.delete("deleted before")
        network.workers("b")
        cluster.expected_dead.add("a")
        cluster.processes["a"].send_signal(signal.SIGTERM if end == "drains" else signal.SIGKILL)
        cluster.processes["a"].wait(60)
        cache.delete("deleted after")
        return 10

    compute = change_the_primary
    for key in ("deleted before", "deleted after", "kept"):
        compute = functools.partial(cache.get_or_compute, key, compute)
    assert compute() == 10
    # A primary that dies cannot pass its leases on.
    assert set(cache.keys()) <= {"kept"}
    assert end == "dies" or cache["kept"] == 10


def test_destroy_waits_until_no_worker_serves_the_old_entries(cluster):
    Network.start(cluster).workers("a")
    cache = cluster.client().cache("c")
    cache["key"] = 10
    with neighbours(cluster, cluster.client(), "a") as (other,):
        assert other(cache.get, "key") == 10
        cluster.processes["a"].send_signal(signal.SIGSTOP)
        cache.destroy()
        resume = threading.Timer(0.2, cluster.processes["a"].send_signal, [signal.SIGCONT])
        resume.start()
        # The other process has a near copy, which it can read while its worker is stopped.
        assert other(cache.get, "key") is None
        resume.join()


def test_workers_on_different_machines_replicate_without_the_scheduler(cluster):
    Network.start(cluster).workers("a", "b")
    client = cluster.client()
    cache = client.cache("c", consistency="eventual")
    settle(cluster, 2, "c")
    with neighbours(cluster, client, "a", "b") as (first, second):
        assert (first(len, cache), second(len, cache)) == (0, 0)
        cluster.processes["scheduler"].send_signal(signal.SIGSTOP)
        first(cache.put, "key", block(7, 3))
        eventually(lambda: second(cache.__contains__, "key"), "the value arrives")
        assert number_of(second(cache.get, "key")) == 7


def test_the_autoscaler_starts_a_worker_for_a_cache_and_keeps_the_last_one(cluster):
    pools = cluster.directory / "pools.toml"
    pools.write_text('[[pool]]\nname = "here"\nprovider = "local"\nmax = 2\nslots = 1\ncooldown = 2\n')
    cluster.scheduler("--autoscale", str(pools))
    cache = filled(cluster.client(), replicas=1, timeout=60)
    eventually(lambda: "its last node is still in use" in cluster.verb("scaling").stdout, "it is kept")
    assert is_whole(cache)
    cache.clear()
    eventually(lambda: not cluster.nodes(), "no worker is left")


def test_when_all_replicas_die_their_keys_are_misses(cluster):
    cluster.scheduler()
    start_workers(cluster, "a", "b")
    cache = filled(cluster.client(), "<b>one</b>", replicas=1)
    eventually(lambda: metric(cluster, "isthmus_cache_entries", cache=cache.name) == 2001, "it is sampled")
    lose(cluster, "a")
    kept = cache.get_many(ENTRIES)
    assert 0 < len(kept) < len(ENTRIES)
    assert kept.items() <= ENTRIES.items()
    lost = listed(cluster, cache.name)["lost_shards"]
    assert f"has lost all replicas of {lost} shards" in cluster.log("scheduler")
    assert f"{lost} lost" in cluster.verb("caches").stdout
    eventually(lambda: "cache_lost" in cluster.verb("top").stdout, "the alert fires")
    eventually(lambda: view(cluster, "caches")["caches"][0]["hits"] == len(kept), "the reads are counted")

    # A drain loses nothing, although there is only one replica.
    cache.put_many(ENTRIES)
    start_workers(cluster, "c")
    eventually(lambda: on(cluster.client(), "c").submit(len, cache).result(60) >= 2000, "it has a node")
    cluster.expected_dead.add("b")
    cluster.processes["b"].terminate()
    assert cluster.processes["b"].wait(60) == 0
    assert cache.get_many(ENTRIES) == ENTRIES


@pytest.mark.parametrize("settings", [{"replicas": 1}, {"consistency": "eventual", "replicas": 1}])
def test_a_worker_borrows_the_room_that_others_leave_and_gives_it_back(cluster, settings):
    cluster.scheduler()
    start_workers(cluster, "a", "b", "c")
    cache = cluster.client().cache("c", max_bytes=4 * MEBIBYTE, **settings)
    settle(cluster, 3, "c")
    # The large entry exceeds the share of any worker, and far more that of one that drains.
    cache.put_many(ENTRIES | {"large": block(5, 2)})
    cache.put_many(ENTRIES)
    assert is_whole(cache)
    cluster.expected_dead.add("a")
    cluster.processes["a"].terminate()
    assert cluster.processes["a"].wait(60) == 0
    assert is_whole(cache)

    cache.put_many({f"other{number}": bytes(10_000) for number in range(2000)})
    eventually(lambda: listed(cluster, "c")["evictions"] > 3000, "it evicts")
    eventually(lambda: len(cache.keys("other")) * 10_000 <= 4 * MEBIBYTE, "it is within its size")


@pytest.mark.parametrize(
    ("other_bytes", "level", "replicas"),
    [(5_000, "strong", 1), (400_000, "strong", 1), (1_500_000, "strong", 1), (400_000, "eventual", 2)],
)
@pytest.mark.long_cases("5000-", "1500000-", "400000-eventual")
def test_a_large_value_in_use_outlasts_the_older_values_of_other_workers(
    cluster, other_bytes, level, replicas
):
    cluster.scheduler()
    start_workers(cluster, *"abcdef")
    cache = cluster.client().cache("c", max_bytes=8_000_000, consistency=level, replicas=replicas)
    settle(cluster, 6, "c")
    computed = 0
    for turn in range(14):
        cache.put_many({f"{turn} {number}": bytes(other_bytes) for number in range(1_600_000 // other_bytes)})
        if "needed" not in cache:
            computed += 1
            cache["needed"] = bytes(2_000_000)
        eventually(lambda: (len(cache) - 1) * other_bytes <= 6_000_000, "it is within its size")
    assert computed == 1
    assert (len(cache) - 1) * other_bytes >= 3_000_000


@pytest.mark.timing
def test_an_eventual_cache_leaves_a_paused_worker(cluster):
    cluster.scheduler()
    start_workers(cluster, "a", "b")
    cache = cluster.client().cache("c", consistency="eventual", timeout=4)
    settle(cluster, 2, "c")
    first = "a" if node_of(cluster.client(), "a") == str(cache._link.memory.nodes[0]) else "b"
    cluster.processes[first].send_signal(signal.SIGSTOP)
    try:
        cache.put("key", 1)
        assert cache["key"] == 1
    finally:
        cluster.processes[first].send_signal(signal.SIGCONT)


def test_replicas_are_in_different_zones(cluster):
    cluster.scheduler()
    for name in ("a1", "a2", "b1"):
        cluster.worker("--label", f"zone={name[0]}", name=name)
    cache = filled(cluster.client(), replicas=2)
    settle(cluster, 3, "c")
    for name in ("a1", "a2"):
        cluster.kill(name)
    assert is_whole(cache)


@pytest.mark.timing
def test_a_failover_loses_no_entry(redis, cluster):
    start(cluster, "first", redis, "scheduler leads")
    start(cluster, "second", redis, "scheduler listens")
    both = addresses(cluster, "first", "second")
    for name in "ab":
        cluster.start(name, "worker", "--connect", both, "--slots", "1", "--python", sys.executable)
    eventually(lambda: cluster.log("first").count("worker connected") == 2, "the workers join")
    with isthmus.Client(both) as client:
        cache = filled(client, replicas=1)
        cluster.kill("first")
        eventually(lambda: cluster.log("second").count("worker connected") == 2, "the workers return")
        control = str(cluster.directory / "second" / "control.sock")
        command = [RELEASE / "isthmus", "caches", "--control", control]
        eventually(lambda: b"2001" in subprocess.check_output(command), "the nodes have renewed their leases")
        assert is_whole(cache)
        assert client.submit(cache.increment, "k1").result(60) == 2


def test_a_worker_keeps_to_its_memory_also_for_backups(cluster):
    cluster.scheduler()
    start_workers(cluster, "large")
    start_workers(cluster, "small", arguments=("--cache-memory", "8MiB"))
    client = cluster.client()
    caches = [client.cache(level, consistency=level, replicas=2) for level in ("strong", "eventual")]
    for number in range(200):
        for cache in caches:
            cache[str(number)] = bytes(100_000)

    def held():
        return sum(row["replicated_bytes"] for row in cluster.listing("caches")["caches"]) / 2

    eventually(lambda: 4 * MEBIBYTE < held() <= 8 * MEBIBYTE, "the small worker is within its memory")
    for cache in caches:
        assert "199" in cache
        assert "0" not in cache
        with pytest.raises(isthmus.MessageTooLarge, match="--cache-memory"):
            cache["half"] = bytes(4 * MEBIBYTE)


def test_without_a_worker_the_error_says_what_to_do(cluster):
    cluster.scheduler()
    client = cluster.client()
    with pytest.raises(isthmus.CacheUnavailable, match="no worker to keep the entries; start one"):
        client.cache("early", timeout=3).put("key", 1)
    start_workers(cluster, "a")
    cache = client.cache("early")
    cache["key"] = 2
    assert cache["key"] == 2


def test_a_worker_without_a_cache_has_no_thread_and_no_socket_for_it(cluster):
    cluster.scheduler()
    start_workers(cluster, "a")
    client = cluster.client()
    node, threads = node_of(client, "a"), Path(f"/proc/{cluster.processes['a'].pid}/task")

    def is_started():
        names = [path.read_text() for path in threads.glob("*/comm")]
        return "isthmus cache\n" in names, f"isthmus-cache-{node}" in Path("/proc/net/unix").read_text()

    assert is_started() == (False, False)
    assert client.cache("c").get("key") is None
    assert is_started() == (True, True)


@pytest.mark.needs("root", "system-python")
def test_a_node_ignores_strangers_and_nonsense(cluster):
    network = Network.start(cluster)
    network.workers("a")
    client = cluster.client()
    cache, address = filled(client), f"\0isthmus-cache-{node_of(client, 'a')}"
    for nonsense in (b"GET / HTTP/1.1", bytes(8), (5).to_bytes(8, "little") + b"\x01\xff\xff\xff\xff"):
        with socket.socket(socket.AF_UNIX) as line, contextlib.suppress(ConnectionError):
            line.settimeout(60)
            line.connect(address)
            line.sendall(nonsense)
            while line.recv(100):
                pass
    stranger = "import socket, sys; s = socket.socket(1); s.connect('\\0' + sys.argv[1]); print(s.recv(9))"
    command = ["/usr/bin/python3", "-c", stranger, address[1:]]
    assert subprocess.check_output(command, user=12345, timeout=60) == b"b''\n"
    assert is_whole(cache)


def test_swift_and_python_read_each_others_values(cluster):
    cluster.scheduler()
    cluster.worker("--swift", str(RELEASE / "TestFunctions"))
    client = cluster.client()
    cache = client.cache("shared")
    cache.put_many({"small": [1.0, 2.0], "large": np.full(500_000, 0.5), "pickled": (1j,)})
    double = isthmus.swift("doubleInCache")
    assert client.submit(double, cache.name, "small").result(60) == 1
    assert client.submit(double, cache.name, "large").result(60) == 2
    assert (list(cache["small"]), sum(cache["large"]), cache["doublings"]) == ([2.0, 4.0], 500_000, 2)
    with pytest.raises(Exception, match="pickled, which only Python reads"):
        client.submit(double, cache.name, "pickled").result(60)


def test_stored_maps_of_version_1_are_read(cluster):
    """The journal is that of a killed scheduler with two workers, and these caches."""
    shutil.copytree(STORED / "caches" / "1", cluster.directory / "state").chmod(0o700)
    cluster.scheduler("--state", str(cluster.directory / "state"))
    fields = ("name", "consistency", "replicas", "max_bytes", "max_staleness_us", "shards")
    assert [tuple(row[field] for field in fields) for row in cluster.listing("caches")["caches"]] == [
        ("everywhere", "eventual", 0, 1 << 30, None, 64),
        ("ordered", "sequential", 1, 1 << 30, None, 1),
        ("prices", "weak", 3, 5_000_000, 2_500_000, 64),
    ]
