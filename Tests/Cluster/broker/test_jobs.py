"""Jobs with a time, a key or a rate, which other clients find by their ids."""

from __future__ import annotations

import asyncio
import importlib
import os
import shutil
import sys
import time
from concurrent.futures import CancelledError
from datetime import datetime, timedelta, timezone

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import descendants_of, eventually, temporary_cluster
from kit.state import lines, up
from write_jobs import JOBS

import isthmus


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        up(cluster, "--unservable-grace", "1")
        eventually(cluster.nodes, "the worker joins")
        yield cluster


@pytest.fixture(scope="module")
def client(shared):
    return shared.client()


def gated():
    def work(gate):
        with gate.with_suffix(".log").open("a") as log:
            print("run", file=log)
        isthmus.report_progress(1, 2, "half")
        while not gate.exists():
            time.sleep(0.01)
        return "through"

    return work


def test_another_client_follows_a_job_and_watching_does_not_cancel(shared, client, tmp_path):
    with shared.client() as first:
        job = client.job(first.enqueue(gated(), tmp_path / "gate", key="k").id)
    eventually(lambda: job.status().done, "it reports")

    async def watch():
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(job.result_async(), 0.05)
        with pytest.raises(TimeoutError, match="did not end"):
            await job.result_async(timedelta(0))
        twins = await asyncio.gather(*(client.enqueue_async(abs, 1, key="k") for _ in range(20)))
        assert {(twin.id, twin.is_new) for twin in twins} == {(job.id, False)}
        assert await client.jobs_async("running") == [await job.status_async()]

    asyncio.run(watch())
    status = job.status()
    assert (status.attempt, status.done, status.total, status.message, status.ended) == (
        1,
        1,
        2,
        "half",
        None,
    )
    (tmp_path / "gate").touch()
    assert client.submit(lambda passed: passed.result(), job).result(SECONDS) == "through"
    assert (job.cancel(), job.result(0)) == (False, "through")
    assert client.enqueue(abs, -1, key="k").result(SECONDS) == 1
    assert not isthmus.report_progress(1)
    assert client.submit(isthmus.report_progress, 1).result(SECONDS) is False


def test_values_and_errors_are_those_of_a_future(client):
    array = client.enqueue(np.arange, 100_000).result(SECONDS)
    assert (array.sum(), array.flags.writeable) == (4_999_950_000, True)
    assert client.enqueue(len, bytes(3 << 20)).result(SECONDS) == 3 << 20
    assert client.enqueue(int, "ff", kwargs={"base": 16}).result(SECONDS) == 255
    assert client.enqueue(isthmus.command("echo"), "hi").result(SECONDS).stdout == b"hi\n"
    failed = client.enqueue(divmod, 1, 0, retries=1, backoff=0.01)
    with pytest.raises(ZeroDivisionError):
        failed.result(SECONDS)
    status = failed.status()
    assert (status.state, status.attempt, status.error[:17]) == ("failed", 2, "ZeroDivisionError")
    with pytest.raises(isthmus.TaskTimeout, match="timeout"):
        client.enqueue(time.sleep, 100, timeout=0.1).result(SECONDS)
    with pytest.raises(isthmus.TaskLost):
        client.enqueue(os._exit, 1, idempotent=False).result(SECONDS)
    with pytest.raises(isthmus.ServiceError, match=r"has succeeded.*more than 80 MiB"):
        client.enqueue(bytes, 81 << 20).result(SECONDS)


def test_coroutines_share_a_slot_and_report_each_for_itself(client):
    async def meet(number):
        await isthmus.report_progress_async(number)
        arrived = isthmus.get_client().counter("arrived")
        arrived.add()
        await arrived.wait_async(6)

    jobs = [client.enqueue(meet, number, mode="asyncio", concurrency=6) for number in range(6)]
    assert [job.result(SECONDS) or job.status().done for job in jobs] == list(range(6))


def test_a_job_starts_no_earlier_than_its_time_and_expires(client):
    soon = datetime.now(timezone(timedelta(hours=9))) + timedelta(seconds=0.3)
    jobs = [client.enqueue(time.time, at=soon), client.enqueue(time.time, delay=timedelta(seconds=0.3))]
    assert min(job.result(SECONDS) for job in jobs) >= soon.timestamp()
    brief = client.enqueue(abs, 1, keep=0.1)
    eventually(lambda: client.jobs(limit=1)[0].id != brief.id, "it expires")
    for method in (brief.status, brief.result, brief.cancel):
        with pytest.raises(isthmus.UnknownJob, match="keep"):
            method()


def test_clients_share_a_rate_and_waiting_takes_no_process(shared, client):
    rate = isthmus.Rate("shared", 3, per=0.4)
    with shared.client() as other:
        jobs = [client.job(one.enqueue(abs, 1, rate=rate).id) for one in [client, other] * 5]
    assert [job.result(SECONDS) for job in jobs] == [1] * 10
    began, ends = jobs[0].status().enqueued, sorted(job.status().ended for job in jobs)
    assert all(end - began >= timedelta(seconds=0.4) * (index // 3) for index, end in enumerate(ends))
    before = len(descendants_of(shared.processes["up"].pid))
    first, *rest = (client.enqueue(abs, 1, rate=isthmus.Rate("slow", 1, 3600)) for _ in range(50))
    first.result(SECONDS)
    assert {(one.state, one.task) for one in client.jobs(limit=len(rest))} == {("waiting", None)}
    assert len(descendants_of(shared.processes["up"].pid)) <= before + 2


def test_jobs_that_no_worker_can_run_let_the_others_of_their_rate_pass(shared, client):
    rate = isthmus.Rate("passing", 2, per=0.05)
    homeless = [client.enqueue(abs, -1, rate=rate, affinity={"zone": "late"}) for _ in range(5)]
    others = [client.enqueue(abs, -2, rate=rate) for _ in range(3)]
    assert [job.result(SECONDS) for job in others] == [2] * 3
    assert all("zone" in job.status().error for job in homeless)
    assert homeless.pop(0).cancel()
    worker = shared.worker("--label", "zone=late")
    assert [job.result(SECONDS) for job in homeless] == [1] * 4
    worker.terminate()
    worker.wait(SECONDS)


def test_the_exit_of_a_job_does_not_end_its_reader(client):
    async def read():
        return await asyncio.wait_for(client.enqueue(sys.exit, 2).result_async(), SECONDS)

    with pytest.raises(RuntimeError, match=r"raised SystemExit\(2\)"):
        asyncio.run(read())


def test_a_job_is_cancelled_wherever_it_is(client):
    running, homeless = client.enqueue(time.sleep, 1000), client.enqueue(abs, 1, resources={"gpu": 9})
    eventually(lambda: running.status().state == "running", "it runs")
    assert "gpu" in eventually(lambda: homeless.status().error, "it says why it waits")
    for job in (running, homeless, client.enqueue(abs, 1, delay=3600)):
        assert job.cancel() is (job is not running)
        with pytest.raises(CancelledError):
            job.result(SECONDS)
        assert job.status().state == "cancelled"


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"at": datetime.fromisoformat("2040-01-01")}, "no time zone"),
        ({"at": datetime.max.replace(tzinfo=timezone.utc)}, "100 years"),
        ({"at": 5}, "at is a datetime"),
        ({"at": 5, "delay": 5}, "not both"),
        ({"delay": -1}, "delay is between"),
        ({"keep": float("nan")}, "keep is between"),
        ({"key": ""}, "key has 1 to 255"),
        ({"rate": "10/s"}, "rate is a Rate"),
        ({"cache": True}, "option cache"),
        ({"deadline": 5}, "option deadline"),
        ({"countdown": 5}, "countdown"),
    ],
)
def test_bad_input_is_refused_by_name(client, given, words):
    with pytest.raises((TypeError, ValueError, isthmus.ServiceError), match=words):
        client.enqueue(abs, 1, **given)


def test_jobs_keep_their_state_and_their_code_through_a_crash(cluster, tmp_path):
    state = ("--state", str(cluster.directory / "state"), "--unservable-grace", "never")
    cluster.scheduler(*state)
    cluster.worker()
    source, gate, rate = tmp_path / "rates.py", tmp_path / "gate", isthmus.Rate("hourly", 1, 3600)
    client, shipped = cluster.client(), []
    finished = client.enqueue(abs, -4, rate=rate)
    finished.result(SECONDS)
    running = client.enqueue(gated(), gate, key="k")
    eventually(lambda: running.status().done, "it reports")
    source.write_text("VAT = 19")
    with cluster.client(py_modules=[source]) as shipping:
        for _ in range(2):
            shipped.append(shipping.enqueue(lambda: importlib.import_module("rates").VAT, delay=0.5).id)
            source.write_text("VAT = 21")
            shipping.restart_executors()
    before = running.status()
    cluster.kill("scheduler")
    cluster.scheduler(*state)

    limited = client.enqueue(abs, 1, rate=rate)
    assert client.enqueue(abs, 1, key="k").status() == before
    gate.touch()
    assert (finished.result(SECONDS), running.result(SECONDS)) == (4, "through")
    assert [client.job(one).result(SECONDS) for one in shipped] == [19, 21]
    assert (limited.status().task, lines(tmp_path / "gate.log")) == (None, ["run"])
    client.shutdown()


def test_only_living_jobs_take_room(cluster):
    cluster.scheduler("--broker-memory", "1MiB")
    client, data = cluster.client(), bytes(300_000)
    for key in range(20):
        assert client.enqueue(len, data, delay=3600, key=str(key), keep=0).cancel()
    with pytest.raises(isthmus.ServiceError, match=r"3 jobs take .* --broker-memory"):
        [client.enqueue(len, data, delay=3600) for _ in range(4)]


@pytest.mark.parametrize("version", sorted(path.name for path in JOBS.iterdir()))
def test_the_jobs_of_each_version_are_read(cluster, version):
    shutil.copytree(JOBS / version, cluster.directory / "state").chmod(0o700)
    up(cluster, "--label", "for=pending")
    client = cluster.client()
    jobs = {status.key: client.job(status.id) for status in client.jobs()}
    assert [jobs[key].result(SECONDS).stdout for key in ("succeeded", "pending")] == [b"1\n", b"2\n"]
    with pytest.raises(isthmus.CommandFailed):
        jobs["failed"].result(SECONDS)
    for state in ("succeeded", "failed", "cancelled", "scheduled", "waiting"):
        assert jobs[state].status().state == state
    assert (jobs["cancelled"].status().done, jobs["cancelled"].status().message) == (1, "half")
    assert client.enqueue(abs, 1, key="scheduled").id == jobs["scheduled"].id
    if version == "1":
        with pytest.raises(isthmus.ServiceError, match="cannot be retried"):
            jobs["failed"].retry()
        return
    assert (jobs["failed"].arguments()[0], jobs["failed"].retry()) == ((), True)
    assert [client.queue("paused").resume(), client.get_schedule("paused").resume()] == [True, True]
    assert client.find_jobs(function="sh").resume()
    eventually(lambda: jobs["retried"].status().ended, "the retried job runs")
    details = jobs["retried"].details()
    assert [attempt for attempt, _, _ in details.errors] == [1, 2, 3, 4]
    if version == "2":
        return
    assert client.enqueue(abs, 1, key="held").id == jobs["held"].id
    backoff = jobs["backoff"].status()
    assert backoff.due - jobs["backoff"].details().errors[0][1] >= timedelta(days=20)
    assert backoff.state == ("retryable" if backoff.due > datetime.now(timezone.utc) else "waiting")
    assert (jobs["replaced"].status().limit, jobs["replaced"].run_now()) == ("one", True)
    assert [jobs[key].result(SECONDS).stdout for key in ("replaced", "recalled")] == [b"new\n"] * 2
