"""A job that waits holds no task, and keeps its time, its key and its place through restarts."""

from __future__ import annotations

import os
import time
from datetime import datetime, timedelta, timezone

import cluster_tasks as tasks
import job_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import RELEASE, eventually, temporary_cluster
from kit.state import lines

import isthmus
from isthmus import Limit, Rate

HOUR = 3600


def start(cluster):
    cluster.scheduler("--state", str(cluster.directory / "state"), "--unservable-grace", "never")
    cluster.expected_dead.discard("scheduler")


def restart(cluster):
    cluster.kill("scheduler")
    start(cluster)


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        start(cluster)
        cluster.worker("--swift", str(RELEASE / "TestFunctions"), slots=2)
        yield cluster


@pytest.fixture
def client(shared):
    client = shared.client()
    yield client
    client.find_jobs().cancel()
    eventually(lambda: not client.find_jobs().delete().skipped, "the jobs of the test are gone")
    client.shutdown()


def settle(client):
    """A job that is enqueued later has run, so an earlier one that was due has had its turn."""
    assert client.enqueue(abs, -1, keep=SECONDS).result(SECONDS) == 1


def after_failure(job, attempt, state="retryable"):
    def status():
        found = job.status()
        return found if (found.state, found.attempt, found.task) == (state, attempt, None) else None

    return eventually(status, f"attempt {attempt} has failed")


def occupy(client, gate):
    """Take both slots until the file exists."""
    log = gate.with_suffix(".log")
    futures = [client.submit(tasks.append_and_wait, log, gate) for _ in range(2)]
    eventually(lambda: len(lines(log)) == 2, "the slots are taken")
    return futures


@pytest.mark.parametrize("language", ["python", "swift"])
def test_a_job_in_backoff_keeps_its_time_through_restarts(shared, client, tmp_path, language):
    call = (job_tasks.invoice, tmp_path, 1)
    if language == "swift":
        call = (isthmus.swift("snoozeThenFail"), tmp_path.name, 0, 9)
    job = client.enqueue(*call, retries=2, backoff=HOUR, backoff_max=4 * HOUR)
    before = after_failure(job, 1)
    assert before.due - before.enqueued >= timedelta(hours=0.5)
    assert "attempt 1 has failed" in before.error
    for _ in range(2):
        restart(shared)
        settle(client)
        assert job.status() == before
    assert job.run_now()
    assert after_failure(job, 2).due - before.enqueued >= timedelta(hours=1)
    assert not client.find_jobs("waiting")
    assert client.find_jobs("retryable").run_now().changed == 1
    with pytest.raises((ConnectionError, isthmus.RemoteError)):
        job.result(SECONDS)
    assert [attempt for attempt, _, _ in job.details().errors] == [1, 2, 3]
    assert not job.run_now()


def test_every_attempt_counts_against_the_rate(shared, client, tmp_path):
    log, up = tmp_path / "log", tmp_path / "up"
    began = time.time()
    rate = Rate("api", 5, per=0.3)
    jobs = [client.enqueue(job_tasks.call_api, log, up, rate=rate, retries=99) for _ in range(8)]
    eventually(lambda: len(lines(log)) >= 25, "the jobs are retried")
    up.touch()
    for job in jobs:
        job.result(SECONDS)
    calls = sorted(map(float, lines(log)))
    assert all(call - began >= 0.3 * (index // 5) for index, call in enumerate(calls))

    hourly = client.enqueue(divmod, 1, 0, rate=Rate("hourly", 2, per=HOUR), retries=9)
    after_failure(hourly, 2, "waiting")
    restart(shared)
    settle(client)
    assert hourly.status().attempt == 2


@pytest.mark.parametrize(
    "options", [{}, {"mode": "thread", "concurrency": 8}, {"backend": "futures"}], ids=str
)
def test_a_rate_counts_from_the_call_and_not_from_the_import(cluster, tmp_path, options):
    class SlowImport:
        def __reduce__(self):
            return time.sleep, (0.5,)

    def call(log, gate, _=SlowImport()):  # noqa: B008 - it is part of the function
        tasks.append(log, repr(time.monotonic()))
        tasks.wait_for_file(gate)

    start(cluster)
    client, log, gate = cluster.client(), tmp_path / "log", tmp_path / "gate"
    if "backend" in options:
        cluster.worker("--backend", "futures?slots=4")
        # There, a job keeps its turn for a long time unless it ends.
        gate.touch()
    else:
        cluster.worker(slots=4)
    began = time.monotonic()
    jobs = [client.enqueue(call, log, gate, rate=Rate("api", 1, per=0.1), **options) for _ in range(3)]
    eventually(lambda: len(lines(log)) == 3, "a job that runs keeps no turn")
    gate.touch()
    assert [job.result(SECONDS) for job in jobs] == [None] * 3
    # A turn comes a period after the call of the job before, and its own import takes its time after that.
    imports = 0.5 if options else 3 * 0.5
    assert max(map(float, lines(log))) - began >= imports + 2 * 0.1


@pytest.mark.parametrize(("count", "size"), [(140, 500_000), pytest.param(10_050, 1, marks=pytest.mark.long)])
def test_jobs_in_backoff_do_not_hold_up_a_good_one(client, count, size):
    def check(data):
        return 1 // (len(data) != size)

    jobs = [
        client.enqueue(check, bytes(size), retries=1, backoff=HOUR, backoff_max=HOUR) for _ in range(count)
    ]
    after_failure(jobs[-1], 1)
    assert client.enqueue(check, b"", retries=1, backoff=HOUR, backoff_max=HOUR).result(SECONDS) == 1


def test_an_update_reaches_jobs_in_backoff_and_those_that_wait_for_a_slot(shared, client, tmp_path):
    def version(divisor):
        def tax(amount):
            return amount // divisor

        return tax

    failed = client.enqueue(version(0), 10, retries=1, backoff=HOUR, backoff_max=HOUR)
    after_failure(failed, 1)
    blockers = occupy(client, tmp_path / "gate")
    queued = [client.enqueue(version(0), 20) for _ in range(5)]
    assert client.find_jobs().update(version(5)) == isthmus.JobChanges(6, {})
    restart(shared)
    (tmp_path / "gate").touch()
    assert [job.result(SECONDS) for job in queued] == [4] * 5
    assert (failed.run_now(), failed.result(SECONDS)) == (True, 2)
    isthmus.wait(blockers)


def test_a_timeout_is_retried_only_if_it_is_named(client):
    def hang_once():
        time.sleep(600 if isthmus.get_task().attempt == 1 else 0)
        return isthmus.get_task().attempt

    for function in hang_once, isthmus.swift("hangOnce"):
        named = client.enqueue(function, timeout=1, retries=9, retry_on=isthmus.TaskTimeout)
        plain = client.enqueue(function, timeout=1, retries=9)
        assert named.result(SECONDS) >= 2
        assert "timeout" in named.details().errors[0][2]
        with pytest.raises(isthmus.TaskTimeout):
            plain.result(SECONDS)
        assert plain.status().attempt == 1


def test_clients_share_the_slots_although_each_job_has_a_name(shared, client, tmp_path):
    log = tmp_path / "log"
    blockers = occupy(client, tmp_path / "gate")
    for number in range(500):
        client.enqueue(tasks.slow_append, log, "first", 0.01, name=f"mail-{number}")
    with shared.client() as other:
        jobs = [other.enqueue(tasks.slow_append, log, "second", 0.01) for _ in range(20)]
        (tmp_path / "gate").touch()
        for job in jobs:
            job.result(SECONDS)
    assert "".join(line[0] for line in lines(log)).rindex("s") < 200
    isthmus.wait(blockers)


@pytest.mark.parametrize("how", ["remove", "pause"])
def test_ticks_that_have_piled_up_do_not_run_after_the_schedule_stops(shared, client, tmp_path, how):
    log = tmp_path / "log"
    blockers = occupy(client, tmp_path / "gate")
    schedule = client.schedule(how, 0.02, tasks.append, log, "tick")
    eventually(lambda: schedule.status().running >= 20, "the ticks pile up")
    assert getattr(schedule, how)()
    if how == "pause":
        eventually(lambda: not schedule.status().running, "the ticks are dropped")
        restart(shared)
    (tmp_path / "gate").touch()
    isthmus.wait(blockers)
    assert client.enqueue(abs, -1, priority=-10).result(SECONDS) == 1
    assert lines(log) == []
    client.unschedule(how)


def test_a_job_that_kills_a_shared_executor_fails_alone(client, tmp_path):
    def work(number):
        tasks.append(tmp_path / "log", str(number))
        while len(set(lines(tmp_path / "log"))) < 4:
            time.sleep(0.01)
        return number or os._exit(1)

    poison, *others = [client.enqueue(work, number, mode="thread", concurrency=4) for number in range(4)]
    assert [job.result(SECONDS) for job in others] == [1, 2, 3]
    with pytest.raises(isthmus.ExecutorCrashed):
        poison.result(SECONDS)


def test_a_job_that_cannot_be_loaded_is_retried_on_another_worker(cluster):
    class Order:
        def __reduce__(self):
            return eval, ("__import__('os').environ['DEPLOYED']",)

    start(cluster)
    cluster.worker(name="old", slots=4)
    cluster.environment["DEPLOYED"] = "yes"
    cluster.worker(name="new")
    client = cluster.client()
    jobs = [client.enqueue(str, Order(), retries=1) for _ in range(8)]
    assert [job.result(SECONDS) for job in jobs] == ["yes"] * 8
    assert any(job.details().errors for job in jobs)


def test_a_snooze_uses_up_no_attempt(shared, client, tmp_path):
    brief = client.enqueue(job_tasks.throttled, tmp_path / "brief", 3, 0.05, idempotent=False)
    assert (brief.result(SECONDS), lines(tmp_path / "brief")) == ("through", ["1"] * 4)
    status = brief.status()
    assert (status.snoozes, status.attempt, brief.details().errors) == (3, 1, [])
    assert status.ended - status.enqueued >= timedelta(seconds=0.15)

    jobs = [
        client.enqueue(job_tasks.throttled, tmp_path / "long", 1, timedelta(hours=1)),
        client.enqueue(isthmus.swift("snoozeThenFail"), "snoozer", 1, 0),
    ]
    eventually(lambda: all(job.status().snoozes for job in jobs), "both snooze")
    before = [job.status() for job in jobs]
    restart(shared)
    settle(client)
    assert [job.status() for job in jobs] == before
    assert {(status.state, status.task) for status in before} == {("scheduled", None)}
    assert min(status.due for status in before) > datetime.now(timezone.utc) + timedelta(minutes=50)
    assert client.find_jobs("scheduled").run_now().changed == 2
    assert [job.result(SECONDS) for job in jobs] == ["through", 1]


def test_a_coroutine_snoozes_beside_others(client, tmp_path):
    async def call(log):
        return job_tasks.throttled(log, 2, 0.01)

    jobs = [client.enqueue(call, tmp_path / name, mode="asyncio", concurrency=4) for name in "abc"]
    assert [(job.result(SECONDS), job.status().snoozes) for job in jobs] == [("through", 2)] * 3


def test_a_task_that_is_no_job_cannot_snooze(client, tmp_path):
    patient = client.options(retries=3, retry_on=Exception)
    with pytest.raises(isthmus.Snooze, match=r"in 30 s \(only a job can snooze"):
        patient.submit(job_tasks.throttled, tmp_path / "log", 1, 30).result(SECONDS)
    with pytest.raises(isthmus.RemoteError, match="only a job can snooze"):
        patient.submit(isthmus.swift("snoozeThenFail"), "plain", 1, 0).result(SECONDS)
    assert isthmus.Snooze(-1).seconds == 0
    for delay in "30", None, True, float("nan"), float("inf"):
        with pytest.raises((TypeError, ValueError), match="not "):
            isthmus.Snooze(delay)


def test_jobs_that_wait_for_their_limit_do_not_starve_others(shared, client, tmp_path):
    log, gate = tmp_path / "log", tmp_path / "gate"
    busy = [client.enqueue(job_tasks.edit, log, str(n), gate, limit=Limit("a")) for n in range(30)]
    eventually(lambda: lines(log), "the first runs")
    for _ in range(2):
        assert client.enqueue(abs, -1, limit=Limit("b")).result(SECONDS) == 1
        assert lines(log) == ["0"]
        assert {(one.state, one.task, one.limit) for one in (job.status() for job in busy[1:])} == {
            ("waiting", None, "a")
        }
        restart(shared)
    assert busy.pop(1).cancel()
    gate.touch()
    assert [job.result(SECONDS) for job in busy] == lines(log)


def test_a_job_in_backoff_holds_no_place_of_its_limit(client):
    after_failure(client.enqueue(divmod, 1, 0, retries=1, backoff=HOUR, limit=Limit("c")), 1)
    assert client.enqueue(abs, -1, limit=Limit("c")).result(SECONDS) == 1


def test_a_key_holds_for_a_time_after_the_end(shared, client):
    job = client.enqueue(abs, -1, key="once", keep_key=HOUR, keep=0)
    assert job.result(SECONDS) == 1
    restart(shared)
    again = client.enqueue(abs, -2, key="once")
    assert (again.id, again.is_new, again.result(SECONDS)) == (job.id, False, 1)
    assert [status.id for status in client.find_jobs(key="once")] == [job.id]
    job.delete()
    brief = client.enqueue(abs, -3, key="once", keep_key=0.2)
    assert (brief.is_new, brief.result(SECONDS)) == (True, 3)
    later = eventually(lambda: (one := client.enqueue(abs, 1, key="once")).is_new and one, "the key is free")
    assert later.status().enqueued - brief.status().ended >= timedelta(seconds=0.2)


def test_newer_arguments_replace_those_of_a_waiting_job(shared, client, tmp_path):
    log = tmp_path / "log"
    jobs = [client.enqueue(job_tasks.edit, log, text, key="doc", replace=True, delay=HOUR) for text in "abc"]
    assert [(job.id, job.is_new) for job in jobs] == [(jobs[0].id, job is jobs[0]) for job in jobs]
    restart(shared)
    assert (jobs[0].run_now(), jobs[0].result(SECONDS), lines(log)) == (True, "c", ["c"])

    blockers = occupy(client, tmp_path / "gate")
    queued = [client.enqueue(job_tasks.edit, log, text, key="doc", replace=True) for text in "de"]
    (tmp_path / "gate").touch()
    assert (queued[0].result(SECONDS), lines(log)) == ("e", ["c", "e"])
    isthmus.wait(blockers)


@pytest.mark.parametrize("restarts", [False, True])
def test_edits_during_the_run_give_one_more_run(shared, client, tmp_path, restarts):
    log, gate = tmp_path / "log", tmp_path / "gate"
    job = client.enqueue(job_tasks.edit, log, "a", gate, key="doc", replace=True)
    eventually(lambda: lines(log), "it runs")
    for text in "bcd":
        assert client.enqueue(job_tasks.edit, log, text, key="doc", replace=True).id == job.id
    if restarts:
        restart(shared)
    settle(client)
    assert lines(log) == ["a"]
    gate.touch()
    assert (job.result(SECONDS), lines(log)) == ("d", ["a", "d"])


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"replace": True}, "rules for a key"),
        ({"keep_key": 5}, "rules for a key"),
        ({"key": "k", "replace": "yes"}, "True or False"),
        ({"key": "k", "keep_key": -1}, "keep_key is between"),
        ({"key": "k", "keep_key": 5, "replace": True}, "keep_key or replace"),
        ({"limit": 1}, "limit is a Limit"),
    ],
)
def test_bad_rules_are_refused_by_name(client, given, words):
    with pytest.raises((TypeError, ValueError), match=words):
        client.enqueue(abs, 1, **given)
