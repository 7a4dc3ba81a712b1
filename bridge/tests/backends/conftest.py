"""Fixtures: a scheduler and an engine of each kind, which all tests share."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parents[1] / "src")]

import backend_engines as engines  # noqa: E402
from kit.cluster import Cluster  # noqa: E402

if TYPE_CHECKING:
    from collections.abc import Iterator

    from isthmus.client import TaskView

#: Installing the example `limited` needs hatchling.
MARKS = {"ray": [pytest.mark.starts_ray], "limited": [pytest.mark.full]}
#: One runner has all tests of an engine, so that it starts only once.
KINDS = [
    pytest.param(kind, marks=[pytest.mark.xdist_group(kind), *MARKS.get(kind, ())])
    for kind in sorted(engines.KINDS)
]
#: Each second with Ray adds one to `make test-full`, which has these tests with the other engines.
LONG_WITH_RAY = {
    "test_tasks_wait_for_a_killed_engine",
    "test_tasks_wait_for_a_paused_scheduler",
    "test_nodes_come_outlive_their_leader_and_go",
    "test_nodes_that_have_not_joined_are_stopped_at_the_latest_with_the_scheduler",
    "test_no_node_is_left_after_a_kill",
    "test_a_missing_wheel_is_named",
    "test_a_missing_route_is_named",
}


def pytest_itemcollected(item: pytest.Function) -> None:
    if item.originalname in LONG_WITH_RAY and item.get_closest_marker("starts_ray"):
        item.add_marker(pytest.mark.long)


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """Apply the mark `engines`. With `parametrize`, pytest would start an engine several times."""

    def applies(item: pytest.Function) -> bool:
        mark = item.get_closest_marker("engines")
        return mark is None or item.callspec.params["engine"] in mark.args

    items[:] = filter(applies, items)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Show the ends of the logs with a failure, since its cause is usually in another process."""
    report = yield
    if report.failed and (engine := item.funcargs.get("engine")):
        for log in (*engine.cluster.directory.glob("*.log"), *engine.folder.glob("*.log")):
            report.sections.append((log.name, log.read_text(errors="replace")[-2_000:]))
    return report


@pytest.fixture(scope="package", params=KINDS)
def engine(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[engines.Engine]:
    """An engine that has not been started, and a cluster without any other workers."""
    folder = Path(tempfile.mkdtemp(prefix="isthmus-test-"))
    cluster = Cluster(folder)
    try:
        # Tasks wait while their engine is not running.
        cluster.scheduler("--unservable-grace", "never")
        with engines.KINDS[request.param](tmp_path_factory.mktemp(request.param), cluster) as engine:
            yield engine
    finally:
        cluster.stop_everything()
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(scope="package")
def cluster(engine: engines.Engine) -> Cluster:
    """The cluster that the engine belongs to."""
    return engine.cluster


@pytest.fixture(scope="package")
def client(cluster: Cluster, engine: engines.Engine) -> TaskView:
    """A client whose tasks run on the engine.

    The engine starts last, so the first task has to wait for it.
    """
    client = cluster.client().options(backend=engine.name)
    engine.start_backend_worker()
    future = client.submit(abs, -1)
    engine.start()
    assert future.result(engines.SECONDS) == 1
    return client
