"""Changes of the leader: old standbys, TLS, a Redis that is away, and peers that stop meanwhile."""

from __future__ import annotations

import os
import signal
import sys
from concurrent.futures import TimeoutError as FutureTimeoutError
from pathlib import Path
from typing import Any

import cluster_tasks as tasks
import pytest
from kit.cluster import CERTIFICATES, DEADLINE_SECONDS, Cluster, eventually
from kit.ports import free_port
from kit.state import addresses, lines, start
from redis import Redis

import isthmus

#: A scheduler knows 16 kinds of resources, and three are built in.
CUSTOM_KINDS_MAX = 13


@pytest.mark.timing
def test_a_standby_outlives_old_requirements(redis: str, cluster: Cluster) -> None:
    everyone = addresses(cluster, "first", "second", "standby")
    start(cluster, "first", redis, "scheduler leads")
    start(cluster, "standby", redis, "scheduler listens")
    client = isthmus.Client(everyone)
    for kind in range(CUSTOM_KINDS_MAX):
        client.options(resources={f"kind{kind}": 1}).submit(abs, -1)
    client.flush(DEADLINE_SECONDS)
    client.shutdown(cancel_futures=True)
    client = isthmus.Client(everyone)
    cluster.clients.append(client)

    def writes_snapshot() -> bool:
        client.put(bytes(3 << 20)).exception(DEADLINE_SECONDS)
        return "snapshot taken" in cluster.log("first")

    eventually(writes_snapshot, "a snapshot without those tasks is taken")
    store: Any = Redis.from_url(redis)
    eventually(lambda: store.llen("isthmus:{default}:log") < 20, "the snapshot has replaced the log")
    cluster.processes["standby"].send_signal(signal.SIGSTOP)
    cluster.processes["first"].terminate()
    cluster.expected_dead.add("first")
    start(cluster, "second", redis, "scheduler leads")
    cluster.processes["standby"].send_signal(signal.SIGCONT)

    future = client.options(resources={"another": 1}).submit(abs, -2)
    client.flush(DEADLINE_SECONDS)
    cluster.processes["second"].terminate()
    cluster.expected_dead.add("second")
    eventually(lambda: "scheduler leads" in cluster.log("standby"), "the standby leads")
    cluster.start(
        "worker", "worker", "--connect", everyone, "--resource", "another=1", "--python", sys.executable
    )
    assert future.result(DEADLINE_SECONDS) == 2
    assert "the state is read again" not in cluster.log("standby")


@pytest.mark.timing
@pytest.mark.needs("redis")
def test_a_failover_on_a_redis_with_tls_and_a_password(cluster: Cluster) -> None:
    folder, port, password = cluster.directory, free_port(), "open sesame"
    certificate, key = (str(CERTIFICATES / name) for name in ("server.crt", "server.key"))
    cluster.start(
        "redis", "--port", "0", "--tls-port", str(port), "--bind", "127.0.0.1", "--dir", str(folder),
        "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no",
        "--requirepass", password, binary=Path(sys.executable).with_name("redis-server"),
    )  # fmt: skip
    state = f"rediss://localhost:{port}?ca={certificate}&allow_loss=yes"
    eventually(lambda: "Ready to accept" in cluster.log("redis"), "Redis is ready")
    cluster.expected_dead.add("refused")
    start(cluster, "refused", state, "ISTHMUS_REDIS_PASSWORD")
    assert cluster.processes["refused"].wait(DEADLINE_SECONDS) == 1

    cluster.environment["ISTHMUS_REDIS_PASSWORD"] = password
    start(cluster, "a", state, "scheduler leads")
    cluster.scheduler("--state", state, "--leader-lease", "1", name="b")
    both = f"{addresses(cluster, 'a')},{cluster.address}"
    cluster.start("worker", "worker", "--connect", both, "--slots", "1", "--python", sys.executable)
    client = isthmus.Client(both, durability="redis")
    cluster.clients.append(client)
    gate, log = folder / "gate", folder / "log"
    running = client.submit(tasks.append_and_wait, str(log), str(gate))
    waiting = client.submit(len, bytes(1 << 20))
    client.flush(DEADLINE_SECONDS)
    eventually(lambda: lines(log), "the task runs")
    cluster.kill("a")
    eventually(lambda: "scheduler leads" in cluster.log("b"), "the standby leads")
    gate.touch()
    assert [each.result(DEADLINE_SECONDS) for each in (running, waiting)] == ["done", 1 << 20]
    assert lines(log) == ["run"]
    client.shutdown()

    # The trouble begins while it leads, and is still shown when it has become a standby.
    cluster.kill("redis")
    eventually(lambda: cluster.listing("status")["epoch"] == 0, "the lease ends")
    eventually(lambda: f"Redis at localhost:{port}" in cluster.verb("status").stdout, "the status says why")
    assert all(password not in cluster.log(name) for name in "ab")
    cluster.kill("worker")


@pytest.mark.timing
def test_up_keeps_its_tasks_while_it_has_no_lease(redis: str, cluster: Cluster) -> None:
    gate, log = cluster.directory / "gate", cluster.directory / "log"
    cluster.start(
        "up", "up", "--directory", str(cluster.directory), "--state", redis, "--leader-lease", "1",
        "--slots", "1", "--python", sys.executable,
    )  # fmt: skip
    eventually(lambda: "scheduler leads" in cluster.log("up"), "it leads")
    future = cluster.client().options(idempotent=False).submit(tasks.append_and_wait, str(log), str(gate))
    eventually(lambda: lines(log), "the task runs")
    server = Redis.from_url(redis).info()["process_id"]
    os.kill(server, signal.SIGSTOP)
    eventually(lambda: "deposed" in cluster.log("up"), "the lease ends")
    os.kill(server, signal.SIGCONT)
    gate.touch()
    assert future.result(DEADLINE_SECONDS) == "done"


def test_a_draining_worker_stays_until_its_outcome_is_stored(cluster: Cluster) -> None:
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    worker = cluster.worker()
    gate, log = cluster.directory / "gate", cluster.directory / "log"
    future = cluster.client().options(idempotent=False).submit(tasks.append_and_wait, str(log), str(gate))
    eventually(lambda: lines(log), "the task runs")
    cluster.kill("scheduler")
    cluster.expected_dead.add("worker")
    worker.terminate()
    gate.touch()
    eventually(lambda: worker.poll() is not None or "not stored" in cluster.log("worker"), "the task ends")
    cluster.scheduler(*state)
    assert future.result(DEADLINE_SECONDS) == "done"
    assert worker.wait(DEADLINE_SECONDS) == 0
    assert "timed out" not in cluster.log("worker")


def test_a_stopping_leader_admits_what_its_successor_takes_over(cluster: Cluster) -> None:
    scheduler = cluster.scheduler("--state", str(cluster.directory / "state"))
    cluster.worker(slots=3)
    reader, gate = cluster.client(durability="none"), cluster.directory / "gate"
    with cluster.client().detached("night") as batch:
        batch.submit(tasks.wait_for_file, str(cluster.directory / "never"))
    reader.attach("night")
    passing = reader.submit(tasks.wait_for_file, str(gate), 1)
    reader.flush(DEADLINE_SECONDS)
    cluster.expected_dead.add("scheduler")
    scheduler.terminate()
    eventually(lambda: "scheduler stops" in cluster.log("scheduler"), "the stop begins")
    assert cluster.client().submit(tasks.double, 1).result(DEADLINE_SECONDS) == 2
    gate.touch()
    assert passing.result(DEADLINE_SECONDS) == 1
    assert scheduler.wait(DEADLINE_SECONDS) == 0
    assert "unfinished tasks" not in cluster.log("scheduler")
    cluster.kill("worker")


def test_a_stopping_leader_delivers_an_outcome_that_waits_for_the_store(redis: str, cluster: Cluster) -> None:
    scheduler = cluster.scheduler("--state", redis, "--leader-lease", "60")
    cluster.worker(slots=2)
    durable, gate = cluster.client(), cluster.directory / "gate"
    passing = cluster.client(durability="none").submit(tasks.wait_for_file, str(gate), 1)
    eventually(passing.running, "the task runs")
    cluster.expected_dead.add("scheduler")
    scheduler.terminate()
    eventually(lambda: "scheduler stops" in cluster.log("scheduler"), "the stop begins")
    store, log = Redis.from_url(redis), cluster.directory / "log"
    store.client_pause(int(1000 * DEADLINE_SECONDS), all=False)
    durable.submit(tasks.append, str(log), "run")
    eventually(lambda: lines(log), "a task runs whose submission is not stored yet")
    gate.touch()
    with pytest.raises(FutureTimeoutError):
        passing.result(0.5)
    store.client_unpause()
    assert passing.result(DEADLINE_SECONDS) == 1
    assert scheduler.wait(DEADLINE_SECONDS) == 0
    cluster.kill("worker")
