"""Gangs on real clusters. `test_ml_gangs_training.py` has XGBoost and PyTorch."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit import ctrl_c

import isthmus
from isthmus.ml import _nearby
from isthmus.ml._gangs import attempt, gathering, limits, network


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2) as client:
        yield client
        assert client.actors() == []


@pytest.fixture(params=["socket", "scheduler"])
def _either_way(request, monkeypatch):
    """If only one rank reaches the client's socket, all ask through the scheduler, as on several machines."""
    if request.param == "scheduler":
        monkeypatch.setattr(_nearby, "CALLERS_MAX", 1)


def until(condition):
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def placed(client):
    return sum(status.state == "running" for status in client.actors())


def numbers(rank):
    return rank.exchange(rank.index)


def test_ranks_learn_their_place_and_meet_on_loopback(client):
    def describe(rank, first, *, second):
        rank.barrier()
        names = ("RANK", "WORLD_SIZE", "LOCAL_RANK", "MASTER_ADDR", "GLOO_SOCKET_IFNAME")
        assert len(set(rank.exchange(os.getpid()))) == 2
        assert len(set(rank.exchange((rank.port, os.environ["MASTER_PORT"])))) == 1
        assert (rank.load(), rank.load_own("none"), rank.attempt) == (None, "none", 1)
        return rank.index, rank.size, rank.host, first + second, [os.environ[name] for name in names]

    # The argument's task needs a slot that the gang will take.
    found = client.gang(describe, client.submit(abs, -1), second=2, size=2)
    assert found == [(n, 2, "127.0.0.1", 3, [str(n), "2", str(n), "127.0.0.1", "lo"]) for n in range(2)]
    assert client.submit(os.getenv, "RANK").result() is None


@pytest.mark.usefixtures("_either_way")
def test_ranks_exchange_small_and_large_values_in_step(client):
    def swap(rank):
        sizes = [*range(20), 2 << 20]
        return all(rank.exchange(bytes(n + rank.index)) == [bytes(n), bytes(n + 1)] for n in sizes)

    assert client.gang(swap, size=2) == [True, True]
    until(lambda: "isthmus-nearby" not in [thread.name for thread in threading.enumerate()])


def test_ranks_beside_their_client_exchange_without_the_scheduler(client, monkeypatch):
    shown = []
    monkeypatch.setattr(attempt, "show_output", shown.append)
    client.gang(lambda rank: [rank.exchange(n) for n in range(10)], size=2)
    # Each rank has its run, and the call that waits for a request in vain.
    assert 2 <= len(shown) <= 4


@pytest.mark.usefixtures("_either_way")
def test_all_restart_from_the_last_complete_checkpoint(client):
    def count(rank):
        began = rank.load((0, b""))[0], rank.load_own()
        if rank.attempt == 1:
            if rank.index == 0:
                rank.save((5, bytes(2 << 20)))
            rank.save_own(("first", rank.index))
            if rank.index == 1:
                os.kill(os.getpid(), signal.SIGKILL)
            rank.save_own("incomplete")
        if rank.attempt == 2:
            time.sleep(1000 * rank.index)
            raise ConnectionError
        return rank.attempt, began

    assert client.gang(count, size=2, restarts=2) == [(3, (5, ("first", n))) for n in range(2)]


def test_the_error_of_a_rank_is_raised_and_stops_the_others(client, tmp_path):
    def fail(rank):
        processes = rank.exchange(os.getpid())
        time.sleep(1000 * (1 - rank.index))
        raise KeyError(processes[0])

    with pytest.raises(KeyError) as raised:
        client.gang(fail, size=2)
    assert "in rank 1 of 2, attempt 1" in raised.value.__notes__
    until(lambda: not os.path.exists(f"/proc/{raised.value.args[0]}"))
    with pytest.raises(isthmus.TaskTimeout):
        client.options(timeout=0.1).gang(lambda _: time.sleep(1000), size=1)


@pytest.mark.parametrize(
    ("function", "words"),
    [
        (lambda rank: rank.save(1), "both called rank.save"),
        (lambda rank: rank.index or rank.barrier(), "rank 0 is in rank.barrier and rank 1 has returned"),
        (lambda rank: rank.barrier() if rank.index else rank.save_own(1), "the same collective calls"),
    ],
)
@pytest.mark.usefixtures("_either_way")
def test_ranks_that_disagree_get_an_error(client, function, words):
    with pytest.raises(RuntimeError, match=words):
        client.gang(function, size=2)


def test_a_rank_that_has_returned_hangs_up(client):
    def wait_for_the_first(rank):
        if rank.index == 0:
            server = socket.create_server((rank.host, rank.port))
            rank.barrier()
            # Libraries keep their connections in globals too.
            sys.kept = server.accept()[0]
            return sys.kept.sendall(b"last words")
        rank.barrier()
        raise EOFError(socket.create_connection((rank.host, rank.port)).makefile().read())

    with pytest.raises(EOFError, match=r"(?s)last words.*rank 0 had already returned"):
        client.gang(wait_for_the_first, size=2)


def test_no_rank_starts_until_all_can(client, tmp_path):
    busy = client.submit(lambda: ((tmp_path / "busy").touch(), time.sleep(1000)))
    until((tmp_path / "busy").exists)
    with pytest.raises(TimeoutError, match="of its 2 ranks"):
        client.gang(lambda _: (tmp_path / "began").touch(), size=2, start_timeout=1)
    busy.cancel(running=True)
    assert not (tmp_path / "began").exists()


def test_gangs_that_each_need_the_whole_cluster_take_turns(client):
    in_task = client.submit(lambda: isthmus.current().gang(lambda rank: rank.exchange(rank.index), size=2))
    with isthmus.Client(client.address) as other, ThreadPoolExecutor() as threads:
        gangs = [
            threads.submit(one.gang, lambda rank: rank.exchange(rank.index), size=2)
            for one in (client, other)
        ]
        assert [gang.result(200) for gang in (*gangs, in_task)] == [[[0, 1], [0, 1]]] * 3


def test_a_gathering_gang_makes_way_for_the_tasks_of_a_running_one(client, tmp_path, monkeypatch):
    def needs_a_task(rank):
        (tmp_path / "running").touch()
        while not (tmp_path / "go").exists():
            time.sleep(0.01)
        # It keeps its own slot, so the task needs the one that the other gang has.
        future = isthmus.current().options(resources={"cpu": 1}).submit(abs, -1)
        while not future.done():
            pass
        return future.result()

    with ThreadPoolExecutor() as threads:
        first = threads.submit(client.gang, needs_a_task, size=1)
        until((tmp_path / "running").exists)
        monkeypatch.setattr(limits, "FIRST_ROUND_SECONDS", 1.0)
        second = threads.submit(client.gang, lambda rank: rank.index, size=2)
        until(lambda: placed(client) == 2)
        (tmp_path / "go").touch()
        assert (first.result(200), second.result(200)) == ([1], [0, 1])


@pytest.mark.parametrize(
    ("size", "stop"), [(3, signal.SIGKILL), (2, signal.SIGINT)], ids=["gathering", "running"]
)
def test_the_end_of_a_client_frees_the_slots_and_the_lock(client, size, stop):
    program = ctrl_c.PREAMBLE + (
        "import isthmus, sys, time\n"
        "with isthmus.Client(sys.argv[1]) as client:\n"
        f"    client.gang(lambda _: time.sleep(1000), size={size}, start_timeout=1000)"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program, client.address], stderr=subprocess.DEVNULL
    ) as process:
        try:
            until(lambda: placed(client) == 2)
        finally:
            process.send_signal(stop)
    until(lambda: not client.actors())
    client.lock(gathering.LOCK).acquire(120).release()


def test_a_gang_that_can_never_fit_is_refused(client, monkeypatch):
    with pytest.raises(isthmus.TaskRefused, match="room for 2 ranks"):
        client.gang(numbers, size=3)
    with pytest.raises(isthmus.TaskRefused, match="gpu"):
        client.options(resources={"gpu": 1}).gang(numbers, size=1)
    monkeypatch.setattr(limits, "JOIN_SECONDS", 0.1)
    with (
        isthmus.Client(client.address) as other,
        pytest.raises(isthmus.TaskRefused, match="room for 1 ranks"),
    ):
        other.options(resources={"cpu": 2}).gang(numbers, size=2)
    monkeypatch.setattr(gathering, "capacity", lambda *_, **__: None)
    monkeypatch.setattr(limits, "BLIND_START_SECONDS", 0.1)
    with pytest.raises(TimeoutError, match="start_timeout"):
        client.gang(numbers, size=3)


@pytest.mark.parametrize(
    ("demand", "places"),
    [
        (({"cpu": 0.5},), 8),
        (({"gpu": 1},), 2),
        (({"gpu": 0.4},), 4),
        (({"licence": 1},), 0),
        (({}, {"zone": "a"}), 8),
        (({}, {"zone": "b"}), 0),
        (({}, {}, {"disk": "ssd"}), 0),
    ],
)
def test_the_room_on_a_worker(demand, places):
    offers, labels = {"cpu": 8, "gpu": 2}, {"disk": "ssd", "zone": "a"}
    node = isthmus.NodeInfo("", "", "", "connected", "native", 8, 0, offers, labels, "3.12", [])
    assert node.capacity(*demand) == places


def test_ranks_on_several_machines_use_the_addresses_of_their_workers():
    sites = [network.Site("a", "127.0.0.2"), network.Site("b", "127.0.0.3")]
    assert [network.own_address(sites, index) for index in (0, 1)] == ["127.0.0.2", "127.0.0.3"]
    assert network.own_address([sites[0]] * 2, 0) == "127.0.0.1"
    with pytest.raises(isthmus.ClusterError, match="ISTHMUS_GANG_HOST"):
        network.own_address([network.Site("a", None), network.Site("b", None)], 0)


def test_bad_input_is_refused_before_anything_starts(client):
    for view, function, keywords, words in [
        (client, numbers, {"size": 0}, "from 1 to"),
        (client, numbers, {"size": True}, "an integer"),
        (client, numbers, {"size": 1, "restarts": -1}, "at least 0"),
        (client, numbers, {"size": 1, "start_timeout": float("nan")}, "more than 0"),
        (client, numbers, {"size": 1, "restart": 1}, "restart"),
        (client, lambda: 1, {"size": 1}, "with its rank"),
        (client, isthmus.swift("train"), {"size": 1}, "a Python function"),
        (client.options(retries=1), numbers, {"size": 1}, "restarts=N"),
    ]:
        with pytest.raises((TypeError, ValueError), match=words):
            view.gang(function, **keywords)
    with pytest.raises(isthmus.NotSerializable):
        client.gang(lambda *_: 1, threading.Lock(), size=1)
