"""Clients and workers of a release work with today's. mixed_program.py has the steps and their results.

`make test-release` runs this with the release's own programs. Other runs have only its Python packages.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, eventually, temporary_cluster
from mixed_kit import (
    TODAY,
    Installation,
    Program,
    pickled_names,
    release,
    start_scheduler,
    start_worker,
)

import isthmus

#: These pass values from one worker to another.
STEPS = [
    *("functions", "classes", "arrays", "futures_and_maps", "graphs", "errors", "nested_tasks"),
    *("actors_and_streams", "services", "jobs", "failed_jobs", "commands_and_swift"),
]
#: An actor ends its executor, so the step with actors comes after those that share their imports.
LIBRARIES = ["dask_collections", "graph_analytics", "pictures", "celery_tasks", "machine_learning"]
#: Workers import a Celery application by its name.
SHOP = """
import pathlib
from celery import Celery

app = Celery("shop", backend=pathlib.Path(__file__).parent.as_uri())

@app.task
def add(x, y):
    return x + y
"""
#: `DemoFunctions report` sends these two functions as source text.
MEASURE = """
def measure(path):
    return len(path)

def join(measures, reports):
    return [measures, [report["path"] for report in reports]]
"""

both_ways = pytest.mark.parametrize(("one", "other"), [("old", "new"), ("new", "old")])
Clients = Callable[[str, str], Program]


@pytest.fixture(scope="module")
def installations(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Installation]:
    return {"old": release(tmp_path_factory.mktemp("release")), "new": TODAY}


@pytest.fixture(scope="module")
def client(installations, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clients]:
    """`client("old", "new")` is an old client of a new cluster. The cluster "both" has a new scheduler."""
    modules = tmp_path_factory.mktemp("modules")
    (modules / "mixed_shop.py").write_text(SHOP)
    clusters, programs = {}, {}

    def start(name: str):
        cluster = stack.enter_context(temporary_cluster())
        # A drain would wait for the entries of the cache to move.
        stack.callback(cluster.stop_everything, drain=False)
        start_scheduler(cluster, installations.get(name, TODAY))
        for worker, other in [("old", "new"), ("new", "old")]:
            if name in {worker, "both"}:
                start_worker(cluster, installations[worker], modules, swift=installations[other])
        return cluster

    def connect(name: str, cluster: str) -> Program:
        if cluster not in clusters:
            clusters[cluster] = start(cluster)
        if (name, cluster) not in programs:
            programs[name, cluster] = Program(clusters[cluster], installations[name], modules)
            stack.callback(programs[name, cluster].close)
        return programs[name, cluster]

    with contextlib.ExitStack() as stack:
        yield connect


@both_ways
def test_each_process_has_the_packages_of_its_release(client, installations, one: str, other: str) -> None:
    own, others = ([str(installations[name].sources)] * 2 for name in (one, other))
    assert own != others
    assert client(one, other).run("origins", other, other) == [own, others, others]
    assert client(one, "both").run("origins", other, one) == [own, others, own]


def test_a_pool_warns_that_an_old_worker_starts_actors_with_the_latest_files(
    client, tmp_path, caplog
) -> None:
    module = tmp_path / "mixed_net.py"
    module.write_text("VERSION = 1")

    with (
        isthmus.Client(client("new", "old").cluster.address, py_modules=[module]) as own,
        own.actor_pool(list, size=1) as pool,
    ):
        pool.ready(DEADLINE_SECONDS)
        assert "other code" not in caplog.text
        module.write_text("VERSION = 22")
        own.restart_executors()
        pool.resize(2)
        eventually(lambda: "may have other code than its pool" in caplog.text, "the pool warns")


@pytest.mark.parametrize("step", LIBRARIES + STEPS)
@both_ways
def test_a_client_with_a_cluster_of_the_other_release(client, one: str, other: str, step: str) -> None:
    client(one, other).run(step, other, other)


@pytest.mark.parametrize("step", STEPS)
@both_ways
def test_values_pass_between_workers_of_both_releases(client, one: str, other: str, step: str) -> None:
    client(other, "both").run(step, one, other)


@pytest.mark.parametrize(
    ("name", "cluster", "first", "second"),
    [
        ("old", "new", "new", "new"),
        ("new", "old", "old", "old"),
        ("new", "both", "old", "new"),
        ("old", "both", "new", "old"),
    ],
)
def test_shipped_code(client, name: str, cluster: str, first: str, second: str) -> None:
    client(name, cluster).run("shipped_code", first, second)


@pytest.mark.full
@both_ways
def test_metrics_of_both_releases_add_up(client, one: str, other: str) -> None:
    program, name = client(one, "both"), f"{one}_total"
    program.run("record_metrics", other, other, name)
    both = re.compile(rf"\b{name}\s+2$", re.MULTILINE)
    eventually(lambda: both.search(program.cluster.verb("status", "--metrics").stdout), "both have counted")


@both_ways
def test_results_in_the_cluster_are_hits(client, one: str, other: str) -> None:
    client(one, "both").run("forget_draws", one, one)
    written = client(one, "both").run("cached_draws", one, one)
    assert client(other, "both").run("cached_draws", other, other) == written


@both_ways
def test_a_client_uses_the_named_things_of_the_other_release(client, one: str, other: str) -> None:
    job = client(one, "both").run("leave", one, one, f"of-{one}")
    client(other, "both").run("take", other, other, f"of-{one}", job)


@pytest.mark.parametrize("step", ["cached_draws", "pipeline_run"])
@both_ways
def test_results_in_a_folder_are_hits(client, one: str, other: str, step: str, tmp_path: Path) -> None:
    written = client(one, "both").run(step, one, one, str(tmp_path))
    assert client(other, "both").run(step, other, other, str(tmp_path)) == written
    assert client(one, "both").run(step, other, other, str(tmp_path)) == written
    assert client(other, "both").run(step, one, one, str(tmp_path)) == written


@both_ways
def test_a_swift_client_with_a_cluster_of_the_other_release(
    client, installations, one, other, tmp_path
) -> None:
    (tmp_path / "stdlib_measure.py").write_text(MEASURE)
    program = installations[one].binary.with_name("DemoFunctions")
    command = [program, "report", "--connect", client(one, other).cluster.address]
    printed = subprocess.check_output(
        command, input=__file__.encode(), cwd=tmp_path, timeout=DEADLINE_SECONDS
    )
    assert json.loads(printed) == [[len(__file__)], [__file__]]


@both_ways
def test_each_name_that_a_pickle_can_contain_arrives_as_itself(client, one: str, other: str) -> None:
    """The steps reach only some of the names. An import in the old module serves only old pickles."""
    names = pickled_names()
    assert names
    # The client imports modules that are meant for executors, so it serves no further test.
    with contextlib.closing(client(one, other)) as program:
        assert program.run("names_that_differ", other, other, *names) == {}


def nested_version(installations, *, worker: str, installed: str) -> str:
    """What a subtask sees as `isthmus`, if the Python of the tasks has another release than their worker."""

    def version() -> str:
        return importlib.import_module("isthmus").__version__

    def outer() -> str:
        return importlib.import_module("isthmus").get_client().submit(version).result()

    with temporary_cluster() as cluster:
        start_scheduler(cluster, TODAY)
        bridge = installations[worker].environment()["ISTHMUS_BRIDGE"]
        cluster.environment = installations[installed].environment() | {"ISTHMUS_BRIDGE": bridge}
        arguments = ("worker", "--connect", cluster.address, "--slots", "1", "--python", sys.executable)
        cluster.start("worker", *arguments, binary=installations[worker].binary)
        with isthmus.Client(cluster.address) as own:
            return own.submit(outer).result(DEADLINE_SECONDS)


def test_tasks_get_the_client_of_their_worker_if_their_python_has_an_older_one(installations) -> None:
    assert nested_version(installations, worker="new", installed="old") == isthmus.__version__


def test_tasks_get_the_client_of_their_worker_if_their_python_has_a_newer_one(installations) -> None:
    source = (installations["old"].sources / "python/src/isthmus/__init__.py").read_text()
    version = nested_version(installations, worker="old", installed="new")
    assert version != isthmus.__version__
    assert f'__version__ = "{version}"' in source


def test_a_task_learns_that_its_worker_is_too_old_to_lend_its_client() -> None:
    """An executor of 0.3.0 has its own module `_isthmus`, and a bridge without the folder `base`."""
    code = "import sys; sys.modules['_isthmus'] = sys; import isthmus"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert re.search("ImportError: .* upgrade the worker", done.stderr)
