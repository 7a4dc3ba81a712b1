"""Large values are sent to the client only on request."""

from __future__ import annotations

import asyncio
import concurrent.futures
import gc
import queue
import threading
import weakref
from pathlib import Path
from typing import Any

import pytest
from client_support import eventually, finished, program

import isthmus
from isthmus import Client
from isthmus._base import limits
from isthmus._session.task_table import UNFETCHED, is_unfetched, settle

LARGE = 8 * limits.VALUE_BYTES_UNASKED_MAX


def resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * 4096


def test_values_that_only_other_tasks_need_are_not_fetched(cluster: Client) -> None:
    gc.collect()
    before = resident_bytes()
    futures = [cluster.submit(bytes, LARGE) for _ in range(32)]
    lengths = [cluster.submit(len, future) for future in futures]
    assert sum(length.result() for length in lengths) == 32 * LARGE
    assert all(future.done() for future in futures)
    assert concurrent.futures.wait(futures, timeout=30).not_done == set()
    assert futures[0].exception() is None
    outcome = futures[0].outcome
    assert outcome is not None
    assert outcome.status == "value"
    assert resident_bytes() - before < 8 * LARGE
    assert len(futures[3].result()) == LARGE
    assert futures[3].result() is futures[3].result()


def test_all_ways_to_get_a_value(cluster: Client) -> None:
    futures = [cluster.submit(bytes, LARGE) for _ in range(4)]
    assert {len(future.result()) for future in concurrent.futures.as_completed(futures)} == {LARGE}
    assert [len(value) for value in cluster.map(bytes, [LARGE] * 3)] == [LARGE] * 3

    async def both(done: isthmus.Future[bytes]) -> list[bytes]:
        return list(await asyncio.gather(asyncio.wrap_future(done), cluster.submit(bytes, LARGE)))

    done = cluster.submit(bytes, LARGE)
    concurrent.futures.wait([done])
    assert [len(value) for value in asyncio.run(both(done))] == [LARGE] * 2


@pytest.mark.parametrize("is_done", [False, True])
def test_a_callback_can_read_the_value(cluster: Client, is_done: bool) -> None:
    found: list[int] = []
    called = threading.Event()

    def note(future: concurrent.futures.Future[bytes]) -> None:
        found.append(len(future.result()))
        called.set()

    cluster.submit(bytes, LARGE).result()
    future = cluster.submit(bytes, LARGE)
    if is_done:
        concurrent.futures.wait([future])
    future.add_done_callback(note)
    # The future lasts until its callbacks have run, and no longer.
    kept = weakref.ref(future)
    del future
    assert called.wait(30)
    assert found == [LARGE]
    eventually(lambda: kept() is None, "the future is freed")


def test_a_callback_that_is_added_while_the_outcome_arrives_waits_for_the_value(
    cluster: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    lacks_value: queue.SimpleQueue[bool] = queue.SimpleQueue()

    def add_and_settle(future: Any, head: Any, data: Any, stage: int, state: str | None) -> Any:
        if stage == UNFETCHED:
            future.add_done_callback(lambda done: lacks_value.put(is_unfetched(done)))
        return settle(future, head, data, stage, state)

    monkeypatch.setattr("isthmus._session.link.receiving.settle", add_and_settle)
    cluster.submit(bytes, LARGE)
    assert lacks_value.get(timeout=30) is False


def test_several_threads_request_the_same_value(cluster: Client) -> None:
    future = cluster.submit(bytes, LARGE)
    concurrent.futures.wait([future])
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        values = list(pool.map(lambda _: future.result(timeout=30), range(4)))
    assert all(value is values[0] for value in values)


def test_values_of_existing_futures_are_fetched_at_shutdown() -> None:
    with Client(slots=1) as client:
        futures = [client.submit(bytes, LARGE) for _ in range(3)]
        concurrent.futures.wait(futures)
    assert [len(future.result()) for future in futures] == [LARGE] * 3


@pytest.mark.parametrize(
    "reader",
    [
        "future.add_done_callback(show)",
        "threading.Thread(target=lambda: (threading.main_thread().join(), show(future))).start()",
    ],
    ids=["callback", "thread"],
)
def test_a_value_can_be_read_after_the_last_line_of_a_program(reader: str) -> None:
    text = f"""
        import threading, isthmus
        def show(future):
            print(len(future.result()))
        client = isthmus.Client(slots=1)
        future = client.submit(bytes, {LARGE})
        isthmus.wait([future])
        {reader}
        """
    assert finished(program(text)) == (f"{LARGE}\n", "")


def test_a_program_does_not_fetch_unread_values_at_its_end() -> None:
    text = f"""
        import atexit
        from concurrent.futures import ThreadPoolExecutor
        import isthmus
        pool = ThreadPoolExecutor()
        pool.submit(int).result()
        client = isthmus.Client(slots=1)
        future = client.submit(bytes, {LARGE})
        isthmus.wait([future])
        atexit.register(lambda: print(future.exception()))
        """
    assert "stayed in the cluster" in finished(program(text))[0]


def test_values_used_only_by_tasks_are_not_fetched_at_shutdown() -> None:
    before = resident_bytes()
    with Client(slots=1) as client:
        parts = [client.submit(bytes, LARGE) for _ in range(16)]
        small = client.submit(abs, -1)
        lengths = [client.submit(len, part) for part in parts]
        both = client.submit(max, small, small)
        ends = [client.submit(replace_last_byte, parts[0]) for _ in range(2)]
        concurrent.futures.wait([*parts, *ends])
        assert len(parts[1].result()) == LARGE
    assert resident_bytes() - before < 8 * LARGE
    assert [len(end.result()) for end in ends] == [LARGE] * 2
    assert sum(length.result() for length in lengths) == 16 * LARGE
    assert (small.result(), both.result(), len(parts[1].result())) == (1, 1, LARGE)
    with pytest.raises(isthmus.ClusterError, match=r"stayed in the cluster.*shut down"):
        parts[0].result()
    assert parts[0].exception() is not None


def test_a_large_exception_is_not_treated_as_a_value(cluster: Client) -> None:
    cluster.submit(bytes, LARGE).result()
    large = cluster.submit(fail_with, LARGE)
    after = cluster.submit(len, large)
    for future in (large, after, *concurrent.futures.wait([cluster.submit(fail_with, LARGE)]).done):
        error = future.exception(timeout=30)
        assert isinstance(error, ValueError)
        assert b"bytes left out" in error.args[0]
        with pytest.raises(ValueError):
            future.result()


def test_a_value_that_is_no_longer_available_is_an_error() -> None:
    with Client(slots=1) as client:
        future = client.submit(bytes, LARGE)
        concurrent.futures.wait([future])
        client._engine._fail(isthmus.ClusterError("the cluster is gone"))
        with pytest.raises(isthmus.ClusterError, match=r"stayed in the cluster.*the cluster is gone"):
            future.result(timeout=30)


def fail_with(size: int) -> None:
    raise ValueError(bytes(size))


def replace_last_byte(value: bytes) -> bytes:
    return value[:-1] + b"x"


@pytest.mark.long
def test_large_values_do_not_fragment_the_heap_of_an_executor() -> None:
    # Use 20 MB, because glibc requests larger blocks directly from the system.
    with Client(slots=1) as client:
        future = client.submit(bytes, 20_000_000)
        for _ in range(50):
            future = client.submit(replace_last_byte, future)
        assert client.submit(len, future).result() == 20_000_000
        assert client.submit(resident_bytes).result() < 350 << 20
