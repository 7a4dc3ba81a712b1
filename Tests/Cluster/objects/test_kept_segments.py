"""An executor keeps the values that many tasks need, and no task can tell."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import eventually

from isthmus import Client

#: A huge page and some small ones.
COUNT = 300_000


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with Client(slots=1) as client:
        yield client


def results(futures: list[Any]) -> list[Any]:
    return [future.result(60) for future in futures]


def open_segments(pid: int) -> int:
    count = 0
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            count += "isthmus-value" in os.readlink(descriptor)
    return count


@pytest.mark.parametrize("place", [0, COUNT // 2, COUNT - 1])
def test_a_single_write_is_not_seen_by_the_next_task(client: Client, place: int) -> None:
    def check(array: Any, turn: int) -> int:
        total = int(array.sum())
        if turn % 4 == 1:
            array[place] = 5
        elif turn % 4 == 3:
            with open("/dev/zero", "rb", buffering=0) as zeros:
                zeros.readinto(array[place : place + 1])
        return total

    value = client.put(np.ones(COUNT))
    assert results([client.submit(check, value, turn) for turn in range(20)]) == [COUNT] * 20


def test_an_argument_that_outlives_its_task_keeps_its_content(client: Client) -> None:
    def stash(array: Any, number: int) -> list[int]:
        arrays = vars(sys).setdefault("stashed", [])
        array[0] += number
        arrays.append(array)
        seen = [int(array[0]) for array in arrays]
        if number == 5:
            arrays.clear()
        return seen

    value = client.put(np.zeros(COUNT))
    for _ in range(2):
        assert results([client.submit(stash, value, number) for number in range(6)])[-1] == list(range(6))


def test_more_values_than_an_executor_keeps(client: Client) -> None:
    executor = client.submit(os.getpid).result(60)
    values = [client.put(np.full(COUNT // 2, number)) for number in range(60)]
    order = [number for number in range(60) for _ in range(3)] * 2
    assert results([client.submit(np.max, values[number]) for number in order]) == order
    eventually(lambda: 0 < open_segments(executor) < 40, "the executor keeps only some")
    del values
    eventually(lambda: open_segments(executor) == 0, "the executor lets go of freed values")


def test_a_kept_value_is_not_resident_for_other_tasks(client: Client) -> None:
    def is_mapped(*_: Any) -> bool:
        return "isthmus-value" in Path("/proc/self/maps").read_text()

    executor = client.submit(os.getpid).result(60)
    value = client.put(np.ones(COUNT))
    users = [client.submit(is_mapped, value) for _ in range(5)]
    assert not client.submit(is_mapped, *users).result(60)
    assert all(results([client.submit(is_mapped, value) for _ in range(5)]))
    maps = Path(f"/proc/{executor}/maps")
    eventually(lambda: "isthmus-value" not in maps.read_text(), "the idle executor unmaps it")
