"""What a client is told about the backends of its tasks."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import client_tasks as tasks
import pytest
from client_support import StandIns, eventually

from isthmus import Client, Future


@pytest.fixture
def client(stand_ins: StandIns, tmp_path: Path) -> Iterator[Client]:
    """A client of a cluster where a backend is unavailable while `tmp_path` has a file with its name."""
    with Client(stand_ins.start("--away", str(tmp_path))) as client:
        yield client


@pytest.fixture
def warnings(caplog: pytest.LogCaptureFixture) -> Callable[[], list[str]]:
    return lambda: [record.getMessage() for record in caplog.records if record.name == "isthmus"]


def place(future: Future[object]) -> tuple[str, str | None]:
    """The backend that ran the task, and the reason."""
    future.result(60)
    assert future.outcome is not None
    return future.outcome.backend, future.outcome.choice


def test_the_outcome_names_the_backend_and_the_reason(client: Client, tmp_path: Path) -> None:
    future = client.options(backend="ray").submit(os.getpid)
    assert place(future) == ("ray", "requested")
    assert future.outcome is not None
    assert future.outcome.estimate == 0.0015
    own = client.submit(os.getpid)
    assert place(own) == ("native", "only option")
    assert own.outcome is not None
    assert own.outcome.estimate is None
    (tmp_path / "ray").touch()
    assert place(client.options(backend="ray").submit(os.getpid)) == ("native", "fallback")


def test_there_is_one_warning_for_each_backend_and_outage(
    client: Client, tmp_path: Path, warnings: Callable[[], list[str]]
) -> None:
    ray, dask = client.options(backend="ray"), client.options(backend="dask")
    ended = tmp_path / "ended"
    assert client.submit(abs, -1).result(60) == 1
    (tmp_path / "ray").touch()
    slow = ray.submit(tasks.wait_for_file, str(ended))
    first = ray.submit(abs, -1)
    assert first.result(60) == 1
    assert list(ray.map(abs, range(-50, 0), chunksize=1)) == list(range(50, 0, -1))
    assert [place(future)[1] for future in [ray.submit(abs, n) for n in range(50)]] == ["fallback"] * 50
    assert place(dask.submit(abs, -1)) == ("dask", "requested")

    (tmp_path / "ray").unlink()
    assert place(ray.submit(abs, -1)) == ("ray", "requested")
    # This task belongs to the outage that has ended.
    ended.touch()
    assert place(slow) == ("native", "fallback")

    (tmp_path / "dask").touch()
    assert place(dask.submit(abs, -1)) == ("native", "fallback")
    (tmp_path / "ray").touch()
    assert place(ray.submit(abs, -1)) == ("native", "fallback")
    found = eventually(lambda: warnings() if len(warnings()) >= 4 else None, "all warnings are logged")
    beginnings = [" ".join(text.split()[:5]) for text in found]
    assert beginnings == [
        "the backend 'ray' is unavailable,",
        "the backend 'ray' runs tasks",
        "the backend 'dask' is unavailable,",
        "the backend 'ray' is unavailable,",
    ]
    assert f"({first.task_id}) on 'native'" in found[0]
    assert "fallback=False" in found[0]


def test_only_a_value_ends_an_outage(
    client: Client, tmp_path: Path, warnings: Callable[[], list[str]]
) -> None:
    ray, dask = client.options(backend="ray"), client.options(backend="dask")
    (tmp_path / "ray").touch()
    assert place(ray.submit(abs, -1)) == ("native", "fallback")
    (tmp_path / "ray").unlink()
    assert isinstance(ray.submit(int, "x").exception(60), ValueError)
    # Warnings keep their order, so one about Ray would come before this one.
    (tmp_path / "dask").touch()
    assert place(dask.submit(abs, -1)) == ("native", "fallback")
    eventually(lambda: any("'dask'" in text for text in warnings()), "the warning is logged")
    assert not any("runs tasks again" in text for text in warnings())


def test_a_task_that_never_started_has_no_backend(cluster: Client) -> None:
    future = cluster.options(resources={"telescope": 1}).submit(abs, -1)
    assert future.exception(60) is not None
    assert future.outcome is not None
    assert (future.outcome.backend, future.outcome.choice) == ("", None)
