"""Tasks whose module is missing for a while, or on some workers."""

from __future__ import annotations

import functools
import importlib
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster

import isthmus

SOURCE = "def double(value):\n    return 2 * value\n"


def install(folder: Path) -> None:
    (folder / "shop").mkdir(parents=True, exist_ok=True)
    (folder / "shop" / "draft").write_text(SOURCE)
    (folder / "shop" / "draft").rename(folder / "shop" / "__init__.py")


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A package that only the client has."""
    install(tmp_path / "client")
    monkeypatch.syspath_prepend(tmp_path / "client")
    yield importlib.import_module("shop")
    del sys.modules["shop"]


def start_worker(cluster: Cluster, name: str, folder: Path, slots: int = 1) -> None:
    cluster.environment = {"PYTHONPATH": str(folder)}
    cluster.worker(name=name, slots=slots)


@pytest.mark.parametrize("left", ["", "shop/__pycache__"], ids=["no folder", "an empty package"])
def test_retries_outlast_a_deployment(cluster: Cluster, shop: Any, tmp_path: Path, left: str) -> None:
    release = tmp_path / "release"
    if left:
        (release / left).mkdir(parents=True)
    cluster.scheduler()
    start_worker(cluster, "worker", release, slots=2)
    client = cluster.client()
    with client.detached("jobs") as jobs:
        for number in range(10):
            jobs.options(retries=7).submit(shop.double, number)
            # The function is among the arguments.
            jobs.options(retries=7).submit(functools.reduce, lambda x, f: f(x), [shop.double], number)
    # It is behind the others, and has no retries.
    assert isinstance(client.submit(shop.double, 1).exception(DEADLINE_SECONDS), isthmus.TaskNotLoadable)
    assert client.batches()[0].finished == 0
    install(release)
    # An executor needs no further failure to notice the module.
    assert client.submit(shop.double, 21).result(DEADLINE_SECONDS) == 42
    values = [future.result(DEADLINE_SECONDS) for future in client.attach("jobs")]
    assert values == [2 * (number // 2) for number in range(20)]


def test_a_retry_goes_to_another_worker(cluster: Cluster, shop: Any, tmp_path: Path) -> None:
    cluster.scheduler()
    start_worker(cluster, "old", tmp_path / "nothing", slots=2)
    client = cluster.client()

    def failure(**options: Any) -> int:
        future = client.options(retries=2, backoff=0.01, **options).submit(shop.double, 1)
        assert isinstance(future.exception(DEADLINE_SECONDS), isthmus.TaskModuleNotFound)
        return int(future.outcome.attempt)

    assert failure() == failure(retry_on=ImportError) == failure(retry_on=isthmus.TaskNotLoadable) == 3
    assert failure(retry_on=ConnectionError) == 1

    start_worker(cluster, "new", tmp_path / "client")
    futures = [client.options(retries=1).submit(shop.double, number) for number in range(6)]
    assert [future.result(DEADLINE_SECONDS) for future in futures] == list(range(0, 12, 2))
