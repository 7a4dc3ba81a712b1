"""After an outage, failed jobs are found and run again."""

from __future__ import annotations

import importlib
import os
import sys
import time
from datetime import timedelta

import cluster_tasks as tasks
import job_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import eventually, temporary_cluster
from kit.state import lines, up

import isthmus


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        up(cluster)
        eventually(cluster.nodes, "the worker joins")
        yield cluster


@pytest.fixture
def client(shared):
    client = shared.client()
    yield client
    client.find_jobs().cancel()
    eventually(lambda: not client.find_jobs().delete().skipped, "the jobs of the test are gone")
    client.shutdown()


def ended(*jobs):
    eventually(lambda: all(job.status().ended for job in jobs), "the jobs end")


def test_a_text_of_the_user_is_never_a_wildcard(client):
    failed = client.enqueue(divmod, 1, 0)
    ended(failed)
    for text in "*", "?", "%", "[a-z]*", ".*", ":", " ", "*:*":
        job = client.job(text)
        for change in job.delete, job.retry, job.cancel, lambda job=job: job.update(divmod):
            with pytest.raises(isthmus.UnknownJob):
                change()
        assert client.find_jobs(function=text).delete().changed == 0
    empty = client.find_jobs(error="")
    for change in empty.delete, empty.retry, empty.cancel, lambda: empty.update(divmod):
        with pytest.raises(isthmus.ServiceError, match="`error` is empty"):
            change()
    assert (failed.status().state, failed.status().attempt) == ("failed", 1)
    assert client.find_jobs().delete().changed == 1


def test_failed_jobs_are_found_and_run_once_more_after_a_crash(cluster, tmp_path):
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker()
    client = cluster.client()
    jobs = [client.enqueue(job_tasks.invoice, tmp_path, order, retries=1) for order in range(7)]
    other = client.enqueue(divmod, 1, 0)
    ended(*jobs, other)
    cluster.kill("scheduler")
    cluster.scheduler(*state)

    failed = client.find_jobs("failed", function="job_tasks:invoice", since=timedelta(hours=12))
    first = failed.list(4)
    assert [one.id for one in first + failed.list(4, after=first[-1])] == [job.id for job in reversed(jobs)]
    assert [one.id for one in client.find_jobs(error="order 3 ")] == [jobs[3].id]
    assert not list(client.find_jobs(function="other:invoice")) + list(client.find_jobs(since=0))
    assert jobs[3].arguments() == ((tmp_path, 3), {})
    details = jobs[3].details()
    assert [(attempt, error[:24]) for attempt, _, error in details.errors] == [
        (attempt, "ConnectionError: order 3") for attempt in (1, 2)
    ]
    assert (details.stdout, "in invoice" in details.traceback) == ("attempt 2\n", True)

    (tmp_path / "database").touch()
    assert [failed.retry().changed, failed.retry().changed, jobs[0].retry()] == [7, 0, False]
    assert [job.result(SECONDS) for job in jobs] == [3] * 7
    assert sorted(lines(tmp_path / "sent")) == [str(order) for order in range(7)]
    with pytest.raises(isthmus.ServiceError, match="not kept"):
        jobs[0].arguments()
    other.delete()
    with pytest.raises(isthmus.UnknownJob, match="deleted"):
        other.retry()
    client.shutdown()


def test_attempts_and_retries_count_on_across_restarts(cluster, tmp_path):
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker()
    client = cluster.client()
    job = client.enqueue(job_tasks.fail_at_gate, tmp_path, retries=3)
    (tmp_path / "1").touch()
    eventually(lambda: job.status().attempt == 2, "the second attempt runs")
    unbegun = client.enqueue(lambda: isthmus.get_task().attempt, priority=-1)
    for attempt in (2, 3):
        eventually(lambda attempt=attempt: job.status().attempt == attempt, "the attempt runs")
        cluster.kill("scheduler")
        cluster.scheduler(*state)
        eventually(cluster.nodes, "the worker returns")
        (tmp_path / str(attempt)).touch()
    (tmp_path / "4").touch()
    with pytest.raises(ValueError, match="attempt 4"):
        job.result(SECONDS)
    assert lines(tmp_path / "log") == ["1", "2", "3", "4"]
    assert [attempt for attempt, _, _ in job.details().errors] == [1, 2, 3, 4]
    assert (unbegun.result(SECONDS), unbegun.status().attempt) == (1, 1)
    client.shutdown()


@pytest.mark.parametrize("mode", ["process", "thread", "crash"])
def test_a_failed_job_keeps_thousands_of_lines(client, mode):
    def chatter(crashes):
        for number in range(3_000):
            print(f"{number:<77}")
        sys.stdout.flush()
        return os._exit(3) if crashes else 1 / 0

    options = {"mode": "thread", "concurrency": 2} if mode == "thread" else {}
    job = client.enqueue(chatter, mode == "crash", idempotent=False, **options)
    ended(job)
    assert job.details().stdout.split() == [str(number) for number in range(3_000)]


def test_failed_and_delayed_jobs_take_new_code(shared, client, tmp_path):
    def tax():
        return 100 // importlib.import_module("rates").VAT

    source = tmp_path / "rates.py"
    source.write_text("VAT = 0")
    with shared.client(py_modules=[source]) as old:
        failed, delayed = (client.job(old.enqueue(tax, delay=delay, retries=1).id) for delay in (0, 3600))
    ended(failed)
    assert failed.retry()
    eventually(lambda: failed.status().attempt == 4 and failed.status().ended, "the old code fails again")
    bystander = client.enqueue(abs, -1, delay=3600)
    source.write_text("VAT = 20")
    with shared.client(py_modules=[source]) as new:
        assert new.find_jobs().update(tax).changed == 2
    assert (delayed.status().state, bystander.status().function) == ("scheduled", "abs")
    assert [delayed.cancel(), delayed.retry(), failed.retry()] == [True] * 3
    assert [job.result(SECONDS) for job in (failed, delayed)] == [5, 5]


def test_a_request_for_many_skips_what_it_could_spoil(shared, client):
    class Order:
        pass

    def echo(word):
        return isthmus.command("sh", "-c", f"echo {word}; exit 1")

    once, other = client.enqueue(echo("a"), idempotent=False), client.enqueue(echo("b"))
    by_value = client.enqueue(len, Order())
    with shared.client(env={"DATABASE": "shop"}) as configured:
        with_env = client.job(configured.enqueue(len, 1).id)
    ended(once, other, by_value, with_env)
    assert other.details().stdout == "b\n"
    assert client.find_jobs().update(echo("a")).changed == 1
    assert client.find_jobs(function="len").update(len).changed == 0
    for job, words in ((by_value, "class or function of the old script"), (with_env, "sends none")):
        with pytest.raises(isthmus.ServiceError, match=words):
            job.update(len)
    commands = client.find_jobs(function="sh")
    changes = commands.retry()
    assert (changes.changed, "not idempotent" in str(changes.skipped), once.status().attempt) == (1, True, 1)
    ended(other)
    assert commands.retry(force=True).changed == 2
    assert not client.find_jobs(function="absent")
    with pytest.raises(ValueError, match="since is a duration"):
        client.find_jobs(since=time.time())


def test_a_pause_also_holds_the_retries_of_a_job(client, tmp_path):
    invoices = client.find_jobs(function=job_tasks.invoice)
    job = client.enqueue(job_tasks.invoice, tmp_path, 1, retries=1_000, backoff=0.05, backoff_max=0.05)
    eventually(lambda: job.status().attempt > 1, "it is retried")
    assert [invoices.pause(), invoices.pause()] == [True, False]
    later = client.enqueue(job_tasks.invoice, tmp_path, 2)
    eventually(lambda: job.status().task is None, "its task is taken back")
    attempts = job.status().attempt
    assert client.enqueue(abs, -1).result(SECONDS) == 1
    eventually(lambda: job.status().state == "waiting", "its backoff is over")
    assert {(one.state, one.error) for one in invoices} == {
        ("waiting", "the jobs of job_tasks:invoice are paused")
    }
    with pytest.raises(ValueError, match="function alone"):
        client.find_jobs("waiting", function="invoice").pause()
    (tmp_path / "database").touch()
    assert invoices.resume()
    assert [job.result(SECONDS), later.result(SECONDS)] == [attempts + 1, 1]


def test_a_queue_and_a_schedule_are_paused_and_resumed(client, tmp_path):
    queue, log = client.queue("paused"), tmp_path / "log"
    queue.serve(lambda line: tasks.append(log, line))
    schedule = client.schedule("paused", 3600, tasks.append, log, "now")
    assert [queue.pause(), schedule.pause()] == [True, True]
    queue.put("message").result(SECONDS)
    schedule = client.schedule("paused", 0.01, tasks.append, log, "tick")
    assert client.get_schedule("paused").run_now() == schedule.status().last_task
    eventually(lambda: log.exists() and not schedule.status().running, "the schedule runs once")
    assert (lines(log), queue.status().ready, queue.status().paused) == (["tick"], 1, True)
    assert (schedule.status().paused, schedule.status().runs) == (True, 1)
    assert [queue.resume(), schedule.resume(), schedule.resume()] == [True, True, False]
    eventually(lambda: "message" in lines(log) and lines(log).count("tick") > 1, "both go on")
    schedule.remove()
    with pytest.raises(isthmus.ServiceError, match="no schedule paused"):
        schedule.run_now()


def test_clients_share_the_slots_for_jobs_of_one_function(shared, client):
    def work():
        time.sleep(0.1)

    first = [client.enqueue(work) for _ in range(500)]
    with shared.client() as second:
        for job in [second.enqueue(work) for _ in range(10)]:
            job.result(SECONDS)
    assert first[-1].status().attempt == 0


@pytest.mark.parametrize("size", [1_100_000, 20 << 20])
def test_a_large_value_is_kept_through_a_crash(cluster, size):
    up(cluster)
    with cluster.client() as client:
        job = client.enqueue(lambda: bytes(range(251)) * (size // 251))
        assert job.result(SECONDS) == bytes(range(251)) * (size // 251)
    cluster.kill("up")
    up(cluster)
    assert cluster.client().job(job.id).result(SECONDS) == bytes(range(251)) * (size // 251)


def test_results_do_not_stop_new_work_and_the_pressure_is_shown(cluster):
    up(cluster, "--broker-memory", "2MiB")
    client = cluster.client()
    failed = client.enqueue(divmod, 1, 0)
    for _ in range(30):
        assert len(client.enqueue(bytes, 200_000).result(SECONDS)) == 200_000
    with client.lock("free", timeout=SECONDS):
        assert failed.status().state == "failed"
    assert len(client.enqueue(bytes, 3 << 20, delay=1).result(SECONDS)) == 3 << 20
    eventually(
        lambda: "finished jobs dropped for lack of room" in cluster.verb("status").stdout, "it is shown"
    )
    eventually(lambda: "broker_nearly_full" in cluster.log("up"), "the alert fires")


def test_the_command_lists_explains_and_retries(shared, client, tmp_path):
    def jobs(*words):
        return shared.verb("jobs", *words).stdout

    made = [client.enqueue(job_tasks.invoice, tmp_path, order) for order in (11, 12, 13)]
    delayed = client.enqueue(isthmus.command("echo"), "later", delay=3600)
    ended(*made)
    chosen = ("--state", "failed", "--function", "job_tasks:invoice", "--since", "12h")
    assert [line.split()[0] for line in jobs(*chosen).splitlines()[1:]] == [job.id for job in made[::-1]]
    page = jobs(*chosen, "--limit", "2").split("--before ")[1].split(",")[0]
    assert [line.split()[0] for line in jobs(*chosen, "--before", page).splitlines()[1:]] == [made[0].id]
    assert jobs("--by-error").splitlines()[1].split()[:2] == ["3", "job_tasks:invoice"]
    assert str(tmp_path) not in jobs() + jobs("show", made[0].id, "--json")
    assert all(text in jobs("--arguments") for text in (f"{tmp_path!r}, 12"[-20:], "echo", "later"))
    assert "attempt 1 at" in shared.verb("explain", made[0].id).stdout
    assert "is scheduled" in shared.verb("explain", delayed.id).stdout
    assert shared.verb("output", made[0].id).stdout == "attempt 1\n"
    assert "no stack" in shared.verb("stack", made[0].id).stderr
    assert "give either" in shared.verb("jobs", "delete").stderr
    assert "cancel it first" in shared.verb("jobs", "delete", delayed.id).stderr

    assert "is paused" in jobs("pause", "--function", "invoice")
    assert jobs("retry", *chosen) == "retried 3 jobs\n"
    assert jobs("retry", *chosen).startswith("retried 0 jobs\n")
    (tmp_path / "database").touch()
    jobs("resume", "--function", "invoice")
    assert [job.result(SECONDS) for job in made] == [2] * 3
    assert [jobs("cancel", "--all"), jobs("delete", "--all")] == ["cancelled 1 job\n", "deleted 4 jobs\n"]

    schedule = client.schedule("rare", 3600, abs, 1)
    shared.verb("schedules", "rare", "--pause")
    assert schedule.status().paused
    assert "runs as task" in shared.verb("schedules", "rare", "--run-now").stdout
    shared.verb("queues", "orders", "--pause")
    assert "orders is paused" in shared.verb("queues").stdout
    assert client.queue("orders").resume()
