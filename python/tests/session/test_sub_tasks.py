"""Tasks that submit tasks: they lend their slot however they wait, and are stopped together."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import waiting_tasks as tasks
from client_support import eventually

from isthmus import Client

WAIT = 30.0


@pytest.fixture(scope="module")
def narrow() -> Iterator[Client]:
    """A cluster on which a task can only wait for another one if it lends its slot."""
    with Client(slots=1) as client:
        yield client
        client.cancel_all(running=True)


@pytest.mark.parametrize("way", tasks.WAYS, ids=lambda way: way.__name__)
def test_a_task_lends_its_slot_however_it_waits(narrow: Client, way: Callable[[], Any]) -> None:
    future = narrow.submit(way)
    try:
        assert future.result(WAIT) == 7
    finally:
        future.cancel(running=True)


@pytest.mark.parametrize("how", ["result", "ignore", "map", "await"])
def test_the_tasks_of_a_stopped_task_are_stopped(cluster: Client, tmp_path: Path, how: str) -> None:
    for stops in ("cancel", "timeout"):
        folder = tmp_path / stops
        folder.mkdir()
        view = cluster.options(timeout=3) if stops == "timeout" else cluster
        if how == "await":
            parent = view.submit(tasks.await_sleepers, str(folder))
        else:
            parent = view.submit(tasks.wait_for_sleepers, str(folder), how)
        if stops == "cancel":
            eventually(lambda folder=folder: len(list(folder.iterdir())) == 2, "both run")
            parent.cancel(running=True)
        else:
            eventually(parent.done, "its time is up")
        # Both slots are free again.
        gate = folder / "gate"
        meet = [cluster.submit(tasks.touch_after, str(gate), str(folder / f"met {n}")) for n in range(2)]
        eventually(lambda meet=meet: all(future.running() for future in meet), "two others run")
        gate.touch()
        for future in meet:
            future.result(WAIT)


def test_the_tasks_of_a_task_that_has_returned_continue(cluster: Client, tmp_path: Path) -> None:
    gate, trace = tmp_path / "gate", tmp_path / "trace"
    cluster.submit(tasks.leave_running, str(gate), str(trace)).result(WAIT)
    # Its process runs another task, which is stopped.
    other = cluster.submit(tasks.touch_and_sleep, str(tmp_path / "begun"))
    eventually((tmp_path / "begun").exists, "it runs")
    other.cancel(running=True)
    gate.touch()
    eventually(trace.exists, "it has ended")
