"""`put` sends a value without running a task."""

from __future__ import annotations

import subprocess
import sys
import threading
import time
from typing import TYPE_CHECKING

import numpy as np
import pytest

import isthmus
from isthmus import Client
from isthmus._base import limits

if TYPE_CHECKING:
    from client_support import StandIns

COUNT = limits.VALUE_BYTES_UNASKED_MAX


def test_put_needs_no_slot() -> None:
    with Client(slots=1) as client:
        busy = client.submit(time.sleep, 600)
        small, large = client.put({"a": None}), client.options(replicas=1).put(np.arange(COUNT))
        assert small.result(30) == {"a": None}
        assert large.result(30)[-1] == COUNT - 1
        assert large.outcome is not None
        assert (large.outcome.status, large.outcome.attempt) == ("value", 0)
        busy.cancel(running=True)


@pytest.mark.parametrize("count", [3, 20_000, COUNT])
def test_tasks_get_the_value_as_it_was_and_may_change_it(cluster: Client, count: int) -> None:
    array = np.ones(count)
    value = cluster.put(array)
    array[:] = 5
    for _ in range(3):
        assert cluster.submit(lambda a: np.add(a, 1, out=a).sum(), value).result(30) == 2 * count
    value.result(30)[0] = 2
    assert value.result().sum() == count + 1


def test_a_value_may_contain_futures_or_have_another_codec(cluster: Client) -> None:
    assert cluster.put([cluster.put(1), cluster.submit(abs, -2)]).result(30) == [1, 2]
    converted: object = cluster.options(result="neutral").put((1, 2)).result(30)
    assert converted == [1, 2]


SCRIPT = """
from isthmus import Client

class Box:
    label = "old"

OFFSET = 1

with Client(slots=1) as client:
    box, function = client.put(Box()), client.put(lambda number: number + OFFSET)
    assert client.submit(lambda box, f: (type(box) is Box, f(1)), box, function).result() == (True, 2)
    Box.label = "new"
    assert client.submit(lambda box: Box.label, box).result() == "new"
    assert type(box.result()) is Box and Box.label == "new"
    assert function.result()(2) == 3
"""


def test_a_value_of_the_main_module_does_not_bring_back_old_attributes() -> None:
    subprocess.run([sys.executable, "-c", SCRIPT], check=True, timeout=60)


def test_errors_name_put(cluster: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(isthmus.NotSerializable, match=r"\[the value of put: list\]"):
        cluster.put([threading.Lock()]).result(30)
    monkeypatch.setattr(limits, "PAYLOAD_BYTES_MAX", COUNT)
    for value in (bytes(2 * COUNT), np.ones(COUNT)):
        with pytest.raises(isthmus.LimitExceeded, match=r"the value of put takes \d+ bytes"):
            cluster.put(value)


@pytest.mark.parametrize("replicas", [0, 9])
def test_the_number_of_replicas_is_checked(cluster: Client, replicas: int) -> None:
    with pytest.raises(ValueError, match=f"replicas is between 1 and 8, not {replicas}"):
        cluster.options(replicas=replicas)


def test_a_value_can_be_lost_after_its_task_has_ended(stand_ins: StandIns) -> None:
    with Client(stand_ins.start()) as client:
        read, called_back = client.put(1), client.put(2)
        assert read.exception(30) is None
        with pytest.raises(isthmus.ValueLost, match=read.task_id):
            read.result(30)
        called = threading.Event()
        called_back.add_done_callback(lambda _: called.set())
        assert called.wait(30)
        assert isinstance(called_back.exception(), isthmus.ValueLost)
        unread = client.put(3)
    assert isinstance(unread.exception(), isthmus.TaskLost)
