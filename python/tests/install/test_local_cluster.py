"""A checkout with only the quick build has `isthmus-local`, but no `isthmus`."""

import os
import subprocess
import sys

import pytest
from benchmarks.rows import Row
from kit.cluster import RELEASE, ROOT, temporary_cluster
from kit.ports import free_port

from isthmus import Client, ClusterError, TaskRefused
from isthmus._client import embedded

LOCAL = RELEASE / "isthmus-local"


@pytest.fixture
def build(tmp_path, monkeypatch):
    """The build folder of such a checkout, which this process then uses."""
    build, package = tmp_path / "release", tmp_path / "isthmus"
    (tmp_path / "quick/debug").mkdir(parents=True)
    (tmp_path / "quick/debug" / LOCAL.name).symlink_to(LOCAL)
    (package / "bin").mkdir(parents=True)
    (package / "bin/isthmus").symlink_to(build / "isthmus")
    monkeypatch.setattr(embedded, "__file__", str(package / "_client/embedded.py"))
    monkeypatch.delenv("ISTHMUS_BINARY", raising=False)
    return build


def test_it_stands_in_until_isthmus_is_built(build):
    assert embedded.find_binary() == str(LOCAL.resolve())
    # SwiftPM makes this link as soon as any optimised product is built.
    (build.parent / "triple/release").mkdir(parents=True)
    build.symlink_to("triple/release")
    assert embedded.find_binary() == str(LOCAL.resolve())
    (build / "isthmus").touch(0o755)
    assert (build / "isthmus").samefile(embedded.find_binary())


def test_a_program_is_told_once_that_it_uses_the_quick_build(build, capsys):
    embedded._announce_quick_build.cache_clear()
    for _ in range(2):
        Client(slots=1).shutdown()
    (line,) = capsys.readouterr().err.splitlines()
    assert "quick build" in line
    assert "`make build`" in line


def test_a_benchmark_reports_no_figure_of_it(build):
    with pytest.raises(SystemExit, match="quick build"):
        Row("empty tasks", 1).report()


def test_it_has_tasks_large_values_actors_queues_and_the_cache(build):
    with Client(slots=2) as client:
        assert client.control == ""
        assert client.submit(len, client.submit(bytes, 5_000_000)).result() == 5_000_000
        assert client.actor(list, "aba").count("a").result() == 2
        client.queue("jobs").put("first")
        assert client.queue("jobs").get().value == "first"
        client.cache("prices").put("tea", 4.2)
        assert client.cache("prices").get("tea") == 4.2


def test_a_gang_that_is_larger_than_it_is_refused(build):
    with Client(slots=2) as client, pytest.raises(TaskRefused, match="a gang of 3 can never start"):
        client.gang(print, size=3)


@pytest.mark.parametrize(("name", "value"), [("dashboard", True), ("autoscale", (0, 2))])
def test_a_client_is_told_what_it_lacks(build, name, value):
    with pytest.raises(ClusterError, match=f"--{name} is not part of .* run `make build`"):
        Client(**{name: value})


@pytest.mark.parametrize(
    ("arguments", "missing"),
    [
        ("status --json", "status"),
        ("up --embedded --state redis://127.0.0.1:1", "--state in Redis"),
        ("scheduler --alerts alerts.toml", "--alerts"),
    ],
)
def test_other_command_lines_are_refused(arguments, missing):
    done = subprocess.run([LOCAL, *arguments.split()], input="", capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert done.stderr.splitlines()[-1].startswith(f"isthmus: {missing} is not part of")
    assert "run `make build`" in done.stderr


def test_a_worker_joins_it_by_gossip():
    with temporary_cluster() as cluster:
        keys, place = str(cluster.make_keys()), f"127.0.0.1:{free_port()}"
        own = ("--directory", str(cluster.directory), "--listen", f"tcp://{place}")
        cluster.start("scheduler", "scheduler", "--keys", keys, *own, binary=LOCAL)
        cluster.ready("scheduler")
        own = ("--join", place, "--gossip-listen", f"127.0.0.1:{free_port()}", "--slots", "1")
        cluster.start("worker", "worker", "--keys", keys, *own, binary=LOCAL)
        cluster.ready("worker")
        assert cluster.client().submit(pow, 2, 10).result() == 1024


def test_the_demo_runs_on_it(tmp_path):
    demo = [sys.executable, ROOT / "examples/stdlib-report/main.py", "--files", "20"]
    demo += ["--program", os.path.relpath(LOCAL.with_name("DemoFunctions"))]
    output = subprocess.check_output(
        [*demo, "--html", tmp_path / "report.html"], env=os.environ | {"ISTHMUS_BINARY": LOCAL}, text=True
    )
    assert output.startswith("A first task: pow(2, 10) = 1024")
    assert "The three reports are equal" in output
