"""Each level of the cache keeps its promise under faults, in the simulator and on real processes.

`Tests/Support/VirtualCache` runs the real cores with six clients in virtual time, and prints their history.
Messages are lost, repeated and delayed by up to 4 s; workers die, drain, join, pause and are cut off; the
master fails over; and each clock has its own offset and rate. These tests judge these histories, and those of
real processes under such faults, with a checker for each level (`Tests/kit/histories`).
`ISTHMUS_CACHE_SEEDS=1000` runs more seeds.

As controls, the histories of each weaker level must fail the check of `strong`. So must `strong` itself when
the simulated network takes out the lease, the read lease or the epoch. Another checker finds computed values
that undo a write, and must find one when the clients use no fill lease.

The simulated world has no evictions, expiry, requests for many keys, or shards that need more than one step
to copy. Tests with real processes cover those without faults. Its clients imitate the real ones.
"""

from __future__ import annotations

import functools
import json
import os
import pickle
import signal
import subprocess
import time

import pytest
from kit import cache as kit
from kit import histories
from kit.cache import KEYS, LEVELS, listed, neighbours, settle
from kit.cluster import RELEASE, eventually
from kit.network import Network
from kit.proxy import Proxy

import isthmus

CHECKS = {
    "strong": histories.check_strong,
    "sequential": histories.check_sequential,
    "weak": functools.partial(histories.check_weak, max_staleness=1.0),
    "eventual": histories.check_eventual,
}
SEEDS = int(os.environ.get("ISTHMUS_CACHE_SEEDS", "12"))


def simulated(level, replicas, seed, *without):
    command = [RELEASE / "VirtualCache", level, str(replicas), str(seed), *without]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout[:1000]}{done.stderr[:1000]}"
    return histories.parse(map(json.loads, done.stdout.splitlines()))


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.long_cases("sequential", "weak")
def test_simulated_histories_keep_the_promise(level):
    for seed in range(SEEDS):
        # 0 replicas are all workers.
        history = simulated(level, seed % 4, seed)
        assert len(history) > 200
        assert CHECKS[level](history) is None, f"seed {seed}"
        assert histories.check_fills(history) is None, f"seed {seed}"
        assert level == "eventual" or any(op.missed and op.result for op in history), f"seed {seed}"


@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_weaker_level_is_not_linearizable(level):
    assert any(histories.check_strong(simulated(level, 2, seed)) for seed in range(10))


@pytest.mark.parametrize("safeguard", ["lease", "read-lease", "epoch"])
def test_the_strong_level_needs_each_safeguard(safeguard):
    assert any(
        histories.check_strong(simulated("strong", 2 + seed % 2, seed, safeguard)) for seed in range(40)
    )


def test_without_its_lease_a_computed_value_undoes_a_write():
    assert any(histories.check_fills(simulated("strong", 2, seed, "fill-lease")) for seed in range(10))


@pytest.fixture
def network(cluster):
    """Three workers that reach each other, and one whose only way to all is through a proxy."""
    state = ("--state", str(cluster.directory / "state"))
    made = Network.start(cluster, lease="2", own=state)
    made.workers("a", "b", "c")
    proxy = Proxy(int(made.address.rpartition(":")[2]))
    far = Network(cluster, f"tcp://127.0.0.1:{proxy.port}", made.common)
    far.workers("far", arguments=("--transfer-listen", "none"))
    yield made, proxy
    proxy.close()


def cut(proxy):
    proxy.lets_through = False
    proxy.cut()


@pytest.mark.timing
def test_real_histories_keep_the_promise(cluster, network):
    (network, proxy), client = network, cluster.client()
    caches = [client.cache(level, consistency=level, replicas=3, timeout=4) for level in LEVELS]
    began = time.monotonic()
    with neighbours(cluster, client, "a", "b", "c", "far") as users:
        for number, user in enumerate(users):
            user(kit.start_work, caches, number)

        def go_on_with(workers):
            def is_whole(row):
                return (row["workers"], row["fewest_replicas"], row["moving_shards"]) == (workers, 3, 0)

            eventually(
                lambda: all(map(is_whole, cluster.listing("caches")["caches"])), "all shards are whole"
            )
            before = users[0](kit.progress)
            eventually(
                lambda: min(map(int.__sub__, users[0](kit.progress), before)) >= 15, "all levels go on"
            )

        go_on_with(4)
        cut(proxy)
        go_on_with(3)
        proxy.lets_through = True
        go_on_with(4)
        cluster.processes["b"].send_signal(signal.SIGSTOP)
        go_on_with(3)
        cluster.processes["b"].send_signal(signal.SIGCONT)
        go_on_with(4)
        cluster.kill("c")
        go_on_with(3)
        network.workers("d")
        network.restart()
        go_on_with(4)
        cluster.expected_dead.add("b")
        cluster.processes["b"].terminate()
        go_on_with(3)
        recorded = [user(kit.stop_work) for user in users]

        def finally_read():
            found = [user(caches[3].get_many, KEYS) for user in users]
            return found if all(each == found[0] for each in found) else None

        final = eventually(finally_read, "the eventual cache converges")
    now = time.monotonic()
    for level in LEVELS:
        history = [operation for each in recorded for operation in each[level]]
        if level == "eventual":
            read = {"client": 9, "op": "get", "start": now, "end": now, "final": True}
            history += [read | {"key": key, "result": final[0].get(key)} for key in KEYS]
        # On a very busy machine, healthy workers may lose their leases too.
        history += [{"op": "lose", "start": began, "end": now}] * (listed(cluster, level)["lost_shards"] > 0)
        assert len(history) > 150
        assert CHECKS[level](histories.parse(history)) is None, level


@pytest.mark.timing
def test_what_each_level_does_on_the_far_side_of_a_partition(cluster, network, monkeypatch):
    (_, proxy), client = network, cluster.client()
    # Otherwise this process uses the node that started first on its machine, which may be the far one.
    monkeypatch.setenv("ISTHMUS_CACHE_NODE", kit.node_of(client, "a"))
    here = {level: client.cache(level, consistency=level, replicas="all") for level in LEVELS}
    for cache in here.values():
        cache.put_many({"key": "old", "doomed": 1})
    settle(cluster, 4, *LEVELS)
    # Pickled now, because a handle carries what its client has seen.
    there = {level: pickle.dumps(client.cache(level, timeout=0.5)) for level in LEVELS}
    patient = [pickle.dumps(cache) for cache in here.values()]
    with neighbours(cluster, client, "far") as (far,):

        def call(handle, method, *arguments):
            return far(lambda: getattr(pickle.loads(handle), method)(*arguments))

        assert [call(handle, "get", "key") for handle in patient] == ["old"] * 4
        cut(proxy)
        for cache in here.values():
            cache["key"] = "new"
        eventually(lambda: len(cluster.nodes()) == 3, "the worker is lost")
        for level, operation in [
            ("strong", "get"),
            ("weak", "get"),
            *((level, "put") for level in LEVELS[:3]),
        ]:
            with pytest.raises(isthmus.CacheUnavailable):
                call(there[level], operation, "key", "refused")
        assert [call(there[level], "get", "key") for level in ("sequential", "eventual")] == ["old"] * 2
        call(patient[3], "put", "from afar", 1)
        call(patient[3], "delete", "doomed")
        proxy.lets_through = True
        merged = {"key": "new", "from afar": 1}
        eventually(lambda: here["eventual"].get_many([*merged, "doomed"]) == merged, "the writes arrive here")
        eventually(lambda: [call(handle, "get", "key") for handle in patient] == ["new"] * 4, "and there")
