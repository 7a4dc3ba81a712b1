"""A client whose scheduler is gone leaves the processor to others. A slow machine only lowers the counts."""

from __future__ import annotations

import time
from concurrent import futures

import client_tasks as tasks
import pytest
from client_support import StandIns, eventually

import isthmus
from isthmus import Client
from isthmus._base import limits


def noted_calls(monkeypatch: pytest.MonkeyPatch, owner: object, name: str) -> list[float]:
    """The times at which the method is called from now on."""
    times, method = [], getattr(owner, name)

    def noting():
        times.append(time.monotonic())
        return method()

    monkeypatch.setattr(owner, name, noting)
    return times


@pytest.fixture
def searching(stand_ins: StandIns, monkeypatch: pytest.MonkeyPatch):
    """A client past its haste, with two addresses at which nobody listens any more."""
    monkeypatch.setattr(limits, "SEARCH_HASTE_SECONDS", 0.0)
    client = Client([stand_ins.start(), f"ipc://{stand_ins.folder}/none.ipc"])
    assert client.submit(tasks.add, 1, 2).result(60) == 3
    stand_ins.processes[-1].kill()
    eventually(lambda: client._engine.link.session.phase != "established", "the connection is lost")
    yield client
    client._engine._fail(isthmus.ClusterError("the test is over"))
    client.shutdown()


def test_no_thread_spins_while_a_task_cannot_be_sent(
    searching: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    future = searching.submit(tasks.add, 1, 2)
    turns = noted_calls(monkeypatch, searching._engine.link, "turn")
    assert not isthmus.wait([future], timeout=0.5).done
    with pytest.raises(futures.TimeoutError):
        future.result(0.5)
    assert len(turns) < 200


def test_the_tries_become_rare(searching: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    tries = noted_calls(monkeypatch, searching._engine.link.search, "connect")
    eventually(lambda: len(tries) >= 8, "it has tried eight times")
    assert tries[7] - tries[0] > 7 * limits.SEARCH_DELAY_SECONDS_MAX * 2


def test_a_client_inside_a_task_is_never_in_a_hurry(cluster: Client) -> None:
    assert cluster._engine.link.search.haste == limits.SEARCH_HASTE_SECONDS
    assert cluster.submit(lambda: isthmus.current()._engine.link.search.haste).result(60) == 0
