"""`IsthmusService` drains at a graceful shutdown, and outlives restarts of its cluster."""

from __future__ import annotations

import os
import signal
import sys

import pytest
from kit import wheels
from kit.cluster import descendants_of, eventually, is_alive
from kit.servers import RESOURCES, Server, deploy, machine

pytestmark = pytest.mark.xdist_group("service")

IN_MEMORY = {"STATE": ":memory:"}


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return deploy(tmp_path_factory.mktemp("deployment"))


@pytest.fixture
def server(program, tmp_path):
    with Server(program, tmp_path, machine(tmp_path, sys.executable) | IN_MEMORY) as made:
        yield made


def hold(server, folder, verb="python"):
    """Starts a request whose task runs until the gate exists that this returns."""
    began, gate = folder / "began", folder / "gate"
    code = f"import os, time\nopen('{began}', 'w')\nwhile not os.path.exists('{gate}'): time.sleep(0.01)"
    server.send(f"{verb} exec({code!r})")
    eventually(began.exists, "the task runs")
    return gate


def is_noted(server, text):
    """Its two lines come in any order."""
    return {server.ask(f"note {text}"), server.line()} == {"ok put", f"noted {text}"}


def test_a_graceful_shutdown_waits_for_tasks_but_not_for_actors_and_consumers(server, tmp_path):
    assert server.ask("count") == "ok 0"
    gate = hold(server, tmp_path)
    processes = descendants_of(server.process.pid)
    server.process.send_signal(signal.SIGTERM)
    eventually(lambda: "closed" in server.ask("python 1"), "new requests are refused")
    gate.touch()
    assert server.line() == "ok None"
    assert server.status() == 0
    assert not any(map(is_alive, processes))


def test_a_consumer_finishes_its_message_and_takes_no_other(server, tmp_path):
    gate = hold(server, tmp_path, "later")
    assert [server.line(), server.ask("later 2")] == ["ok put", "ok put"]
    server.process.send_signal(signal.SIGTERM)
    eventually(lambda: "graceful" in server.log.lower(), "the shutdown has begun")
    assert server.ask("python 1") == "ok 1"
    gate.touch()
    assert [server.line(), server.line()] == ["handled None", "the server has ended"]
    assert server.status() == 0


def test_a_consumer_repeats_a_message_that_has_failed(server, tmp_path):
    assert server.ask("later open('word').read()") == "ok put"
    eventually(lambda: "FileNotFoundError" in server.log, "the error is logged")
    (tmp_path / "new").write_text("tea")
    (tmp_path / "new").rename(tmp_path / "word")
    assert server.line() == "handled tea"


def test_a_value_is_made_again_after_a_reset(server):
    assert [server.ask(one) for one in ("count", "count", "reset", "count")] == [
        "ok 0", "ok 1", "ok reset", "ok 0",
    ]  # fmt: skip


def test_a_wrong_order_of_services_is_named(program, tmp_path):
    with Server(
        program, tmp_path, machine(tmp_path, sys.executable) | IN_MEMORY | {"ORDER": "wrong"}
    ) as server:
        assert is_noted(server, "first")
        server.process.send_signal(signal.SIGTERM)
        # If the consumer is told to stop before it notices, no harm is done.
        said = server.line()
        assert "list it first" in said or (said, server.status()) == ("the server has ended", 0)


def test_a_service_that_does_not_run_is_named(program, tmp_path):
    with Server(program, tmp_path, {"ORDER": "missing"}) as server:
        eventually(lambda: "list it in services" in server.log, "it warns")


def test_a_cancellation_drops_tasks(server, tmp_path):
    hold(server, tmp_path)
    processes = descendants_of(server.process.pid)
    server.process.send_signal(signal.SIGINT)
    server.status()
    eventually(lambda: not any(map(is_alive, processes)), "the cluster has ended")


def test_a_shutdown_does_not_wait_for_packages(program, tmp_path):
    (tmp_path / "wheels").mkdir()
    wheels.slow_source(tmp_path / "wheels", "tea", tmp_path / "gate")
    (tmp_path / "pyproject.toml").write_text('[project]\ndependencies = ["tea"]\n')
    variables = machine(tmp_path, sys.executable, tmp_path / "wheels") | {"PROJECT": str(tmp_path)}
    with Server(program, tmp_path, variables) as server:
        eventually((tmp_path / "gate.builds").exists, "the build has begun")
        server.process.send_signal(signal.SIGTERM)
        assert server.status() == 0


def test_an_embedded_cluster_starts_again(server, tmp_path):
    for round_ in range(2):
        assert [server.ask("count"), server.ask("count")] == ["ok 0", "ok 1"]
        assert is_noted(server, f"round {round_}")
        (tmp_path / str(round_)).mkdir()
        hold(server, tmp_path / str(round_))
        old = descendants_of(server.process.pid)
        os.kill(server.cluster, signal.SIGKILL)
        assert "the embedded cluster was killed" in server.line()
        eventually(lambda old=old: not any(map(is_alive, old)), "the old executors have ended")
    assert server.ask("swift 6 * 7") == "ok 42"


def test_an_embedded_cluster_that_was_stopped_starts_again(server):
    assert server.ask("python 1") == "ok 1"
    old = server.cluster
    os.kill(old, signal.SIGTERM)
    eventually(lambda: not is_alive(old), "the cluster ends")
    eventually(lambda: server.ask("python 2") == "ok 2", "there is a new cluster")


def test_a_cluster_that_cannot_start_again_ends_the_server(tmp_path):
    with Server(deploy(tmp_path / "own"), tmp_path, machine(tmp_path, sys.executable)) as server:
        assert server.ask("python 1") == "ok 1"
        (tmp_path / "own" / RESOURCES).rename(tmp_path / "gone")
        os.kill(server.cluster, signal.SIGKILL)
        said = server.line()
        assert said.startswith("failed")
        assert "isthmus_bridge" in said
        assert server.status() == 1


def test_a_value_that_could_not_be_made_is_tried_again(program, tmp_path):
    variables = machine(tmp_path, sys.executable) | {"START": "int(open('start').read())"}
    with Server(program, tmp_path, variables) as server:
        for _ in range(3):
            assert "FileNotFoundError" in server.ask("count")
        assert "ZeroDivisionError" in server.ask("python 1 // 0")
        eventually(lambda: "ZeroDivisionError" in server.log, "a failed call is logged")
        assert server.log.count("raised FileNotFoundError") == 1
        (tmp_path / "start").write_text("5")
        for _ in range(8):
            server.send("count")
        assert {server.line() for _ in range(8)} == {f"ok {number}" for number in range(5, 13)}


def test_a_connected_service_outlives_its_scheduler(program, tmp_path, cluster):
    cluster.scheduler()
    cluster.worker(slots=2)
    with Server(program, tmp_path, {"ADDRESS": cluster.address}) as server:
        assert [server.ask("count"), server.ask("count")] == ["ok 0", "ok 1"]
        hold(server, tmp_path)
        cluster.kill("scheduler")
        cluster.scheduler(name="second")
        assert server.line().startswith("error")
        assert server.ask("count") == "ok 0"
        assert is_noted(server, "again")
        server.process.send_signal(signal.SIGTERM)
        assert server.status() == 0


def test_a_value_that_is_a_service_is_made_without_a_request(program, tmp_path):
    gate = tmp_path / "start"
    gate.write_text("7")
    variables = machine(tmp_path, sys.executable) | {"ORDER": "warm", "START": f"int(open('{gate}').read())"}
    with Server(program, tmp_path, variables) as server:
        assert server.line() == "made"
        os.kill(server.cluster, signal.SIGKILL)
        assert server.line() == "made"
        gate.write_text("no number")
        assert server.ask("reset") == "ok reset"
        eventually(lambda: "cannot be made; trying again" in server.log, "a later failure is logged")
        gate.write_text("8")
        assert server.line() == "made"
        assert server.ask("count") == "ok 8"
        server.process.send_signal(signal.SIGTERM)
        assert server.status() == 0


def test_a_value_that_is_a_service_stops_the_start_if_it_cannot_be_made(program, tmp_path):
    variables = machine(tmp_path, sys.executable) | {"ORDER": "warm", "START": "1 // 0"}
    with Server(program, tmp_path, variables) as server:
        assert "ZeroDivisionError" in server.line()
        assert server.status() == 1
