"""The modes thread and asyncio: many tasks in one executor, each with its own outcome."""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import socket
import sys
import threading
import time
from concurrent.futures import CancelledError
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import eventually

import isthmus

MODES = pytest.mark.parametrize("mode", ["thread", "asyncio"])
ARRIVED: dict[str, list[None]] = {}


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1) as made:
        yield made


def meet(key, count):
    """Returns only if so many tasks are in this process at once."""
    ARRIVED.setdefault(key, []).append(None)
    eventually(lambda: len(ARRIVED[key]) >= count, "all have arrived")
    return os.getpid()


async def meet_async(key, count):
    ARRIVED.setdefault(key, []).append(None)
    while len(ARRIVED[key]) < count:
        await asyncio.sleep(0.01)
    return os.getpid()


def report(number):
    print("out", number)
    print("err", number, file=sys.stderr)
    logging.getLogger("guest").error("log %d", number)
    if number == 1:
        raise KeyError(number)
    if number == 2:
        sys.exit(3)
    return isthmus.get_task().task_id


def talk(number):
    meet("talk", 4)
    return report(number)


async def talk_async(number):
    await meet_async("talk async", 4)
    return report(number)


def stay(started, until, ended=None):
    try:
        Path(started).touch()
        while not os.path.exists(until):
            time.sleep(0.005)
        return os.getpid()
    finally:
        if ended:
            Path(ended).touch()


async def stay_async(started, until, ended=None):
    try:
        Path(started).touch()
        while not os.path.exists(until):
            await asyncio.sleep(0.005)
        return os.getpid()
    finally:
        if ended:
            Path(ended).touch()


async def call_async(function, *args):
    return function(*args)


def shared(client, mode, concurrency=8, **options):
    return client.options(mode=mode, concurrency=concurrency, **options)


@pytest.mark.parametrize(
    ("options", "error", "words"),
    [
        ({"concurrency": 2}, ValueError, 'needs mode="thread"'),
        ({"concurrency": 2, "mode": "process"}, ValueError, 'needs mode="thread"'),
        ({"concurrency": 0, "mode": "thread"}, ValueError, "between 1 and 65536"),
        ({"concurrency": "2", "mode": "thread"}, TypeError, "is an integer"),
        ({"concurrency": 2, "mode": "thread", "backend": "dask"}, ValueError, "own workers"),
        ({"role": 1}, TypeError, "no option 'role'"),
    ],
)
def test_options_that_do_not_fit(client, options, error, words):
    with pytest.raises(error, match=words):
        client.options(**options)


def test_a_mode_that_does_not_fit_the_function(client):
    with pytest.raises(TypeError, match='use mode="asyncio"'):
        shared(client, "thread").submit(asyncio.sleep, 0).result(WAIT)
    with pytest.raises(TypeError, match='use mode="thread"'):
        shared(client, "asyncio").submit(abs, 1).result(WAIT)


@pytest.mark.parametrize(
    ("mode", "function", "count"), [("thread", meet, 40), ("asyncio", meet_async, 2_000)]
)
def test_map_fills_all_seats_of_one_slot(client, mode, function, count):
    keys, counts = [f"map {mode}"] * count, itertools.repeat(count)
    assert len(set(shared(client, mode, count).map(function, keys, counts, timeout=WAIT))) == 1


def test_no_more_run_at_once_than_allowed(client):
    async def count(_):
        running = ARRIVED.setdefault("limit", [])
        running.append(None)
        await asyncio.sleep(0.001)
        seen = len(running)
        running.pop()
        return seen

    assert 1 < max(shared(client, "asyncio", 3).map(count, range(100))) <= 3


@MODES
def test_each_has_its_own_outcome_and_output(client, mode):
    futures = [shared(client, mode).submit(talk if mode == "thread" else talk_async, n) for n in range(4)]
    assert [type(future.exception(WAIT)) for future in futures[1:3]] == [KeyError, SystemExit]
    assert [futures[n].result(WAIT) for n in (0, 3)] == [futures[n].task_id for n in (0, 3)]
    for number, future in enumerate(futures):
        assert future.output.stdout == f"out {number}\n"
        assert future.output.stderr == f"err {number}\nlog {number}\n"
        assert future.output.log.endswith(f"guest: log {number}\n")
        assert future.output.log.count("\n") == 1
    assert client.submit(print, "alone").output.stdout == "alone\n"


@MODES
def test_stopping_one_spares_its_neighbour(client, mode, tmp_path):
    view, function = shared(client, mode), stay if mode == "thread" else stay_async
    neighbour = view.submit(function, tmp_path / "a", tmp_path / "go")
    stopped = view.submit(function, tmp_path / "b", tmp_path / "never", tmp_path / "cleaned")
    eventually(lambda: (tmp_path / "a").exists() and (tmp_path / "b").exists(), "both run")
    stopped.cancel(running=True)
    eventually((tmp_path / "cleaned").exists, "its finally block has run")
    (tmp_path / "go").touch()
    assert neighbour.result(WAIT)
    assert neighbour.outcome.attempt == 1
    with pytest.raises(CancelledError):
        stopped.result()
    with pytest.raises(isthmus.TaskTimeout, match=r"timeout of 0\.05 s"):
        view.options(timeout=0.05).submit(function, tmp_path / "c", tmp_path / "never").result(WAIT)


def test_a_thread_in_a_system_call_is_left_behind(client, tmp_path):
    def receive(path, went_on, cleaned):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as own:
            try:
                own.bind(path)
                own.recv(1)
                went_on.touch()
            finally:
                cleaned.touch()

    pid, path = client.submit(os.getpid).result(WAIT), str(tmp_path / "s")
    view = shared(client, "thread", timeout=0.2, grace=WAIT)
    with pytest.raises(isthmus.TaskTimeout):
        view.submit(receive, path, tmp_path / "went on", tmp_path / "cleaned").result(WAIT)
    assert view.submit(os.getpid).result(WAIT) == client.submit(os.getpid).result(WAIT) == pid
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(b"x", path)
    eventually((tmp_path / "cleaned").exists, "the thread gets its exception")
    assert not (tmp_path / "went on").exists()


def test_a_coroutine_that_blocks_the_loop_is_named_and_can_be_stopped(client, caplog):
    async def blocks(seconds):
        time.sleep(seconds)

    pid = client.submit(os.getpid).result(WAIT)
    future = shared(client, "asyncio").submit(blocks, 0.8)
    future.result(WAIT)
    assert f"task {future.task_id} blocked the event loop" in caplog.text
    assert f"in blocks ({__file__}:" in caplog.text
    assert "blocked the event loop" in future.output.stderr
    with pytest.raises(isthmus.TaskTimeout):
        shared(client, "asyncio", timeout=0.1, grace=WAIT).submit(blocks, 1_000).result(WAIT)
    assert client.submit(os.getpid).result(WAIT) == pid


def test_a_coroutine_cannot_end_the_loop(client):
    async def leave():
        sys.exit(1)

    async def meddle():
        asyncio.get_running_loop().stop()
        await asyncio.wait([asyncio.create_task(leave())])
        return "alive"

    assert shared(client, "asyncio").submit(meddle).result(WAIT) == "alive"
    assert client.submit(asyncio.sleep, 0.01, "alone").result(WAIT) == "alone"


@MODES
def test_values_dependencies_and_retries(client, mode):
    def submit(view, *args):
        return view.submit(*args) if mode == "thread" else view.submit(call_async, *args)

    view = shared(client, mode)
    assert submit(view, len, submit(view, bytes, 3 << 20)).result(WAIT) == 3 << 20
    assert isinstance(submit(view, threading.Lock).exception(WAIT), isthmus.NotSerializable)
    assert submit(view.options(retries=1), lambda: 1 / (isthmus.get_task().attempt - 1)).result(WAIT) == 1


@MODES
def test_they_wait_for_tasks_of_their_own_on_one_slot(client, mode):
    def parent(number):
        return isthmus.get_client().submit(abs, -number).result()

    async def parent_async(number):
        return await isthmus.get_client().submit(abs, -number)

    function = parent if mode == "thread" else parent_async
    assert list(shared(client, mode).map(function, range(20), timeout=WAIT)) == list(range(20))


def test_stopping_one_cancels_only_its_own_tasks(client, tmp_path):
    async def parent(name):
        view = isthmus.get_client().options(mode="asyncio", concurrency=2)
        child = view.submit(stay_async, tmp_path / name, tmp_path / "go", tmp_path / f"{name} ended")
        return await asyncio.shield(child)

    first, second = (shared(client, "asyncio").submit(parent, name) for name in "ab")
    eventually(lambda: (tmp_path / "a").exists() and (tmp_path / "b").exists(), "both children run")
    first.cancel(running=True)
    eventually((tmp_path / "a ended").exists, "its child is stopped")
    (tmp_path / "go").touch()
    assert second.result(WAIT)


def test_a_lock_belongs_to_its_own_task(client):
    def take(lock, number):
        assert lock.acquire(timeout=WAIT)
        return number

    lock = client.lock("of guests")
    assert list(shared(client, "thread").map(take, [lock] * 4, range(4), timeout=WAIT)) == [0, 1, 2, 3]


def test_a_crash_is_blamed_on_its_cause(client):
    def work(number):
        return os._exit(1) if number == 2 else number

    futures = [shared(client, "thread").submit(work, number) for number in range(6)]
    assert isinstance(futures.pop(2).exception(WAIT), isthmus.ExecutorCrashed)
    assert [future.result(WAIT) for future in futures] == [0, 1, 3, 4, 5]
