"""`Client.memory` describes the stores of large values."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from kit.cluster import eventually

import isthmus
from isthmus import Client, StoreMemory

if TYPE_CHECKING:
    from client_support import StandIns

LARGE = 8 << 20


def test_a_large_result_is_in_the_store_of_its_worker() -> None:
    with Client(slots=1) as client:
        future = client.submit(bytes, LARGE)
        assert future.exception(30) is None
        assert future.outcome is not None
        worker = future.outcome.worker

        def store() -> StoreMemory:
            stores = {store.session: store for store in client.memory()}
            assert stores.keys() == {worker, 16 * "0"}
            return stores[worker]

        eventually(lambda: len(client.memory()) > 1, "the worker has reported its store")
        eventually(lambda: store().objects == 1, "the value is reported")
        assert LARGE <= store().memory_bytes <= store().memory_max
        del future
        eventually(lambda: store().memory_bytes == 0, "the value is freed")
    with pytest.raises(RuntimeError, match="after shutdown"):
        client.memory()


def test_threads_and_tasks_get_their_answers(cluster: Client) -> None:
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: len(cluster.memory()), range(20))) == {2}
    assert len(cluster.submit(lambda: isthmus.get_client().memory()).result(30)) == 2


def test_the_wait_ends_when_the_session_is_lost(stand_ins: StandIns) -> None:
    with Client(stand_ins.start(), reconnect_timeout=0.1) as client:
        stand_ins.processes[-1].kill()
        for _ in range(2):
            with pytest.raises(isthmus.SessionLost):
                client.memory()


def test_a_store_is_shown_in_one_line() -> None:
    store = StoreMemory(
        "a", 16 * "1", 3 << 19, 2 << 30, 0, 1 << 40, 1, 2, 0, 0, 5 << 10, 0, "the disk is full"
    )
    assert repr(store) == (
        "<StoreMemory 'a': 1 object, memory 1.5 MiB of 2.0 GiB, disk 0 B of 1.0 TiB, sent 5.0 KiB, "
        "2 waiting; the disk is full>"
    )
