"""What `isthmus up` keeps without a flag, and what its clients learn when the state cannot be stored."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import BINARY, DEADLINE_SECONDS, eventually, temporary_cluster
from kit.redis_server import RedisServer

import isthmus


def up(cluster, *options):
    cluster.has_default_state = True
    cluster.start("up", "up", "--directory", str(cluster.directory), "--slots", "1", *options)
    return cluster.ready("up")


def test_the_same_command_finds_jobs_schedules_queues_and_batches_again(cluster, tmp_path):
    gate = tmp_path / "gate"
    state = Path(up(cluster)["state"])
    assert state.parent == Path(os.environ["XDG_STATE_HOME"], "isthmus")
    assert state.stat().st_mode & 0o777 == 0o700
    with cluster.client() as client:
        inner = client.submit(lambda: isthmus.current().durability).result(DEADLINE_SECONDS)
        assert (client.durability, inner) == ("none", "none")
        job = client.enqueue(tasks.wait_for_file, str(gate), 1)
        client.schedule("nightly", "0 3 * * *", os.getpid)
        client.queue("orders").put("order").result(DEADLINE_SECONDS)
        with client.detached("batch") as batch:
            batch.submit(tasks.wait_for_file, str(gate), 2)
    with temporary_cluster() as other:
        assert up(other)["state"] != str(state)
        with other.client() as client:
            assert client.schedules() == []
    cluster.kill("up")
    gate.touch()

    assert up(cluster)["state"] == str(state)
    with cluster.client() as client:
        assert client.job(job.id).result(DEADLINE_SECONDS) == 1
        assert [one.name for one in client.schedules()] == ["nightly"]
        assert client.queue("orders").get(DEADLINE_SECONDS).value == "order"
        assert [future.result(DEADLINE_SECONDS) for future in client.attach("batch")] == [2]
    command = [BINARY, "up", "--directory", cluster.directory, "--python", sys.executable]
    second = subprocess.run(command, capture_output=True, text=True, check=False, timeout=DEADLINE_SECONDS)
    assert second.returncode == 1
    assert "another scheduler" in second.stderr
    cluster.kill("up")

    assert "state" not in up(cluster, "--no-state")
    assert cluster.client().schedules() == []


def test_nothing_is_confirmed_while_the_state_folder_is_replaced(cluster):
    state = Path(up(cluster)["state"])
    client = cluster.client()
    batch = client.detached("batch")
    assert client.enqueue(abs, -1).result(DEADLINE_SECONDS) == 1
    moved = state.rename(state.with_name("moved"))
    shutil.copytree(moved, state)

    batch.submit(abs, -2)
    put = client.queue("orders").put("doubtful")
    with pytest.raises(isthmus.ServiceError, match="may still take effect") as doubt:
        put.result(DEADLINE_SECONDS)
    with pytest.raises(isthmus.ServiceError, match="had no effect") as refusal:
        client.enqueue(abs, -4)
    with pytest.raises(isthmus.LimitExceeded) as task:
        client.submit(abs, -3).result(DEADLINE_SECONDS)
    with pytest.raises(isthmus.ClusterError, match="may still run") as closing:
        batch.shutdown()
    for raised in (doubt, refusal, task, closing):
        assert f"the state folder {state}" in str(raised.value)

    shutil.rmtree(state)
    moved.rename(state)
    eventually(lambda: "the store of the state works" in cluster.log("up"), "the scheduler resumes")
    assert client.queue("orders").get(DEADLINE_SECONDS).value == "doubtful"
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("batch")] == [2]
    assert [job.state for job in client.jobs()] == ["succeeded"]


def test_an_embedded_cluster_confirms_no_job_after_its_folder_was_removed(tmp_path):
    client = isthmus.Client(slots=1, state=tmp_path / "state")
    shutil.rmtree(tmp_path / "state")
    with pytest.raises(isthmus.ServiceError, match=f"the state folder {tmp_path}/state.* was removed"):
        client.enqueue(abs, -1)
    client.close()


def test_a_scheduler_refuses_a_redis_that_can_lose_its_state(cluster, tmp_path):
    with RedisServer(tmp_path, "--appendonly", "no", "--appendfsync", "everysec") as server:
        cluster.expected_dead.add("refused")
        refused = cluster.start(
            "refused", "scheduler", "--directory", str(cluster.directory), "--state", server.url
        )
        assert refused.wait(DEADLINE_SECONDS) == 1
        assert "set appendonly yes and appendfsync always, or accept the risk" in cluster.log("refused")
        cluster.scheduler("--state", f"{server.url}?allow_loss=yes")
        assert cluster.client().durability == "redis"
