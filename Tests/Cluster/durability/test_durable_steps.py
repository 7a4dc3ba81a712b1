"""The steps of a job outlast its scheduler, in every kind of store."""

from __future__ import annotations

import shutil
import subprocess

import pytest
import step_jobs as jobs
from kit.cluster import BINARY, RELEASE, eventually
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.state import addresses, lines, start, up
from write_steps import STEPS, stored_job

import isthmus

SWIFT = "--swift", str(RELEASE / "TestFunctions")


def asleep(client, folder):
    job = client.enqueue(jobs.order, folder)
    eventually(
        lambda: job.status().state == "scheduled" and job.details().steps[1].ended,
        "the job has its two steps",
    )
    return job


def finish(job, folder):
    assert job.run_now()
    assert job.result(SECONDS) == ["receipt", {"label": 5}]
    assert lines(folder / "log") == ["charge", "ship"]


def test_a_backup_has_the_steps(cluster, tmp_path):
    up(cluster, *SWIFT)
    with cluster.client() as client:
        job = asleep(client, tmp_path)
        steps = job.details().steps
    command = [BINARY, "backup", "--state", cluster.directory / "state", "--to", cluster.directory / "copy"]
    subprocess.run(command, capture_output=True, check=True, timeout=SECONDS)
    cluster.kill("up")
    up(cluster, *SWIFT, state="copy")
    job = cluster.client().job(job.id)
    assert job.details().steps == steps
    finish(job, tmp_path)


def test_a_standby_on_redis_goes_on_with_a_running_step_and_a_sleep(cluster, redis, tmp_path):
    start(cluster, "first", redis, "scheduler leads")
    start(cluster, "second", redis, "scheduler listens")
    both = addresses(cluster, "first", "second")
    cluster.worker(*SWIFT, address=both, slots=2)
    other = tmp_path / "other"
    other.mkdir()
    (other / "hold-charge").touch()
    with isthmus.Client(both) as client:
        sleeping = asleep(client, tmp_path)
        running = client.enqueue(jobs.order, other, 0, kwargs={"idempotent": False})
        eventually(lambda: lines(other / "log"), "the step runs")
        cluster.expected_dead.add("first")
        cluster.processes["first"].terminate()
        finish(sleeping, tmp_path)
        (other / "hold-charge").unlink()
        assert running.result(SECONDS)[0] == "receipt"
        assert lines(other / "log") == ["charge", "ship"]


@pytest.mark.parametrize("version", sorted(path.name for path in STEPS.iterdir()))
def test_the_steps_of_each_version_are_read(cluster, monkeypatch, version):
    shutil.copytree(STEPS / version, cluster.directory / "state").chmod(0o700)
    monkeypatch.setenv("OPEN", "yes")
    up(cluster, *SWIFT)
    client = cluster.client()
    found = {status.key: client.job(status.id) for status in client.jobs()}
    assert "two steps with the name 'random'" in found["mismatch"].status().error
    for job, go_on in (found["sleeping"], isthmus.Job.run_now), (found["failed"], isthmus.Job.retry):
        before = job.details().steps
        assert [step.name for step in before[:3]] == ["random", "hashed", "handled"]
        # The job gets this version of Python.
        assert job.update(stored_job)
        assert go_on(job)
        assert job.result(SECONDS) == client.job(before[0].id).result(SECONDS).stdout
        assert job.details().steps[:3] == before[:3]
