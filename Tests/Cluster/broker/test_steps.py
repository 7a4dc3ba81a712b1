"""A job goes on at its steps, and never gets the value of another one."""

from __future__ import annotations

import importlib
import operator
import os
import signal
import time
from concurrent.futures import CancelledError

import cluster_tasks as tasks
import numpy as np
import pytest
import step_jobs as jobs
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import RELEASE, eventually, is_alive, temporary_cluster
from kit.state import lines

import isthmus
from isthmus_bridge.pickles import sources


@pytest.fixture(scope="module")
def shared():
    """It has one slot, which each job has to lend to its steps."""
    with temporary_cluster() as cluster:
        cluster.scheduler("--state", str(cluster.directory / "state"))
        cluster.worker("--swift", str(RELEASE / "TestFunctions"), slots=1)
        yield cluster


@pytest.fixture
def client(shared):
    client = shared.client()
    yield client
    client.find_jobs().cancel(cleanup=False)
    eventually(lambda: not client.find_jobs().delete().skipped, "the jobs of the test are gone")
    client.shutdown()


def asleep(job):
    def status():
        found = job.status()
        assert not found.ended, found
        return found if found.state == "scheduled" and found.task is None else None

    return eventually(status, "the job sleeps without a process")


def has_noted(folder, word):
    eventually(lambda: word in lines(folder / "log"), f"the log has {word!r}")


def states(job):
    return {step.name: step.state for step in job.details().steps}


def test_a_job_sleeps_without_a_process_and_repeats_no_step(client, tmp_path):
    job = client.enqueue(jobs.order, tmp_path)
    status = asleep(job)
    eventually(lambda: states(job)["route"] == "succeeded", "the Swift step runs meanwhile")
    charge, route, cooling = job.details().steps
    assert (charge.function, route.function, cooling.function) == ("charge", "total", None)
    assert status.due == cooling.due == cooling.started + jobs.DAY
    assert [charge.id] == lines(tmp_path / "ids")
    assert [listed.id for listed in client.jobs()] == [job.id]
    assert job.run_now()
    assert job.result(SECONDS) == ["receipt", {"label": 5}]
    assert lines(tmp_path / "log") == ["charge", "ship"]
    assert (job.status().attempt, job.status().snoozes, job.details().errors) == (1, 0, [])
    job.delete()
    with pytest.raises(isthmus.UnknownJob):
        client.job(charge.id).status()


def test_a_job_outlasts_any_number_of_crashes_while_its_steps_get_on(client, tmp_path):
    assert client.enqueue(jobs.crashing, tmp_path, 4).result(SECONDS) == "done"
    assert lines(tmp_path / "log") == ["s0", "s1", "s2", "s3"]


def test_a_retry_goes_on_at_the_failed_step_and_keeps_a_handled_error(client, tmp_path):
    for word in "first", "ship":
        (tmp_path / f"fail-{word}").touch()
    job = client.enqueue(jobs.with_fallback, tmp_path, retries=1, backoff=0.01)
    with pytest.raises(ConnectionError, match="ship is down"):
        job.result(SECONDS)
    first = job.details().steps[0]
    assert first.error == "ConnectionError: first is down"
    assert "in note" in client.job(first.id).details().traceback
    with pytest.raises(isthmus.ServiceError, match="is a step"):
        client.job(first.id).retry()
    for word in "first", "ship":
        (tmp_path / f"fail-{word}").unlink()
    assert job.retry()
    assert job.result(SECONDS) == ("second", "shipped")
    assert lines(tmp_path / "log") == ["first", "second", "ship", "ship"]


def test_a_step_keeps_its_id_until_its_job_begins_anew(client, tmp_path):
    (tmp_path / "fail-charge").touch()
    job = client.enqueue(jobs.ids, tmp_path)
    for anew in False, True:
        with pytest.raises(ConnectionError):
            job.result(SECONDS)
        if anew:
            (tmp_path / "fail-charge").unlink()
        assert job.retry(anew=anew)
    known = job.result(SECONDS)[0]
    first, second, third = lines(tmp_path / "ids")
    assert first == second != third == known
    assert len(known) == 32


def test_a_step_that_is_not_idempotent_runs_again_only_by_force(client):
    job = client.enqueue(jobs.one, os._exit, 1, kwargs={"idempotent": False})
    with pytest.raises(isthmus.TaskLost):
        job.result(SECONDS)
    assert job.details().steps[0].attempt == 1
    for anew in False, True:
        with pytest.raises(isthmus.ServiceError, match="step 'only' is not idempotent"):
            job.retry(anew=anew)
    assert job.retry(force=True)


def test_a_job_waits_for_its_steps_and_fails_with_an_error_that_it_has_not_read(client, tmp_path):
    for name in "hold-a", "fail-b":
        (tmp_path / name).touch()
    job = client.enqueue(jobs.unread, tmp_path)
    has_noted(tmp_path, "a")
    assert job.status().state == "running"
    (tmp_path / "hold-a").unlink()
    with pytest.raises(ConnectionError, match="b is down"):
        job.result(SECONDS)
    (tmp_path / "fail-b").unlink()
    job.retry()
    assert job.result(SECONDS) == "returned"
    assert sorted(lines(tmp_path / "log")) == ["a", "b", "b"]


@pytest.mark.parametrize(
    ("how", "words"),
    [
        ("twice", "two steps with the name 'pay'"),
        ("function", "'pay' .*step_jobs:note.*step_jobs:other"),
        ("arguments", r"'pay' .*argument 3 \(value\)"),
        ("captured", "'pay' .*captured value is_changed"),
        ("sleep", "'pay' was recorded as a call of step_jobs:note, and is now a sleep"),
    ],
)
def test_another_step_under_a_name_fails_the_job_even_if_it_hides_the_error(client, tmp_path, how, words):
    job = client.enqueue(jobs.changing, tmp_path, how, retries=3)
    with pytest.raises(isthmus.StepMismatch, match=words):
        job.result(SECONDS)
    assert (job.status().state, job.status().attempt, lines(tmp_path / "log")) == ("failed", 1, ["pay"])


def test_a_job_cannot_fall_back_from_a_step_that_has_succeeded(client, tmp_path):
    job = client.enqueue(jobs.unreadable, tmp_path)
    with pytest.raises(isthmus.ResultNotLoadable):
        job.result(SECONDS)
    assert states(job) == {"first": "succeeded"}


def test_equal_arguments_are_recognised_in_another_process(client, tmp_path):
    assert client.enqueue(jobs.with_sets, tmp_path).result(SECONDS) == "done"
    assert lines(tmp_path / "log") == ["words", "s0"]


def test_new_code_finds_the_steps_by_their_names(client, tmp_path):
    def version(factor):
        def price(amount):
            return amount * 2

        def new_price(amount, rate=3):
            return amount * rate

        new_price.__qualname__ = price.__qualname__

        def bill():
            added = isthmus.step("added", abs, -1).result() if factor == 3 else 0
            total = isthmus.step("price", price if factor == 2 else new_price, 10).result()
            isthmus.sleep("wait", jobs.DAY)
            return total + added

        return bill

    job = client.enqueue(version(2))
    asleep(job)
    assert job.update(version(3))
    assert job.run_now()
    assert job.result(SECONDS) == 21


def test_a_job_may_skip_a_step_once_its_installed_code_has_changed(cluster, tmp_path, monkeypatch):
    def deploy(name):
        body = f"size = step({name!r}, len, {name!r}).result(); sleep('long', 86400); return size"
        (tmp_path / "deployed_steps.py").write_text(f"from isthmus import sleep, step\ndef job(): {body}")

    deploy("old")
    monkeypatch.syspath_prepend(tmp_path)
    cluster.environment["PYTHONPATH"] = str(tmp_path)
    cluster.scheduler()
    cluster.worker(slots=1)
    job = cluster.client().enqueue(importlib.import_module("deployed_steps").job)
    asleep(job)
    deploy("newer")
    assert job.run_now()
    assert job.result(SECONDS) == len("newer")


@pytest.mark.parametrize("mode", ["process", "thread"])
def test_a_job_that_waits_for_a_step_keeps_its_process_and_its_limit(client, tmp_path, mode):
    (tmp_path / "hold-slow").touch()
    job = client.enqueue(jobs.waiting_in_cleanup, tmp_path, mode=mode, limit=isthmus.Limit("one"))
    has_noted(tmp_path, "slow")
    other = client.enqueue(jobs.note, tmp_path, "other", limit=isthmus.Limit("one"))
    assert (job.status().state, "limit" in other.status().error) == ("running", True)
    (tmp_path / "hold-slow").unlink()
    assert job.result(SECONDS) == "right"
    other.result(SECONDS)
    assert lines(tmp_path / "log") == ["job", "slow", "finally", "other"]


@pytest.mark.parametrize(
    ("function", "mode"),
    [
        (jobs.sleeping_in_cleanup, "process"),
        (jobs.sleeping_in_cleanup, "thread"),
        (jobs.sleeping_in_cleanup_async, "process"),
        (jobs.sleeping_in_cleanup_async, "asyncio"),
    ],
)
def test_a_long_sleep_ends_the_process_without_any_cleanup(client, tmp_path, function, mode):
    folders = [tmp_path / str(number) for number in range(1 if mode == "process" else 5)]
    options = {} if mode == "process" else {"mode": mode, "concurrency": 5}
    for folder in folders:
        folder.mkdir()
    sleepers = {client.enqueue(function, folder, **options): folder for folder in folders}
    for job, folder in sleepers.items():
        asleep(job)
        (pid,) = lines(folder / "pids")
        eventually(lambda pid=pid: not is_alive(int(pid)), "its process has ended")
        assert not lines(folder / "log")
    for job, folder in sleepers.items():
        assert job.run_now()
        job.result(SECONDS)
        # A job that is sent to a process which is just leaving goes to the next one, as another attempt.
        errors = [error for error in job.details().errors if "it was interrupted" not in error[2]]
        assert (job.status().snoozes, errors) == (0, [])
        assert mode != "process" or job.status().attempt == 1
        assert lines(folder / "log") == ["finally", "finalizer"]


def test_a_sleeper_leaves_a_shared_process_when_its_neighbour_has_ended(client, tmp_path):
    (tmp_path / "hold-busy").touch()
    busy = client.enqueue(jobs.either, tmp_path, "busy", mode="thread", concurrency=2)
    has_noted(tmp_path, "busy")
    sleeper = client.enqueue(jobs.either, tmp_path, None, mode="thread", concurrency=2)
    eventually(lambda: states(sleeper), "the job sleeps")
    (tmp_path / "hold-busy").unlink()
    busy.result(SECONDS)
    asleep(sleeper)
    assert lines(tmp_path / "log") == ["busy"]


@pytest.mark.parametrize("what", ["argument", "lock", "message", "task"])
def test_a_sleeper_keeps_its_process_for_what_the_cluster_knows(client, tmp_path, what):
    job = client.enqueue(jobs.holding, tmp_path, what)
    eventually((tmp_path / "waited").exists, "the job has kept its process")
    eventually(job.run_now, "the sleep has ended")
    job.result(SECONDS)


def test_a_sleep_that_has_lost_a_race_holds_up_nothing(client, tmp_path):
    assert client.enqueue(jobs.outlasting_its_timer, tmp_path).result(SECONDS) == "done"


def test_a_job_that_goes_another_way_fails_before_its_new_step(client, tmp_path):
    (tmp_path / "clock").mkdir()
    random = client.enqueue(jobs.charging_at_random, tmp_path)
    clock = client.enqueue(jobs.by_the_clock, tmp_path / "clock")
    asleep(clock)
    (tmp_path / "clock" / "late").touch()
    clock.run_now()
    for job in random, clock:
        with pytest.raises(isthmus.StepMismatch):
            job.result(SECONDS)
    assert (lines(tmp_path / "log"), lines(tmp_path / "clock" / "log")) == (["charge", "s0"], ["ship"])


def test_a_saga_that_has_undone_its_steps_goes_on_only_by_force(client, tmp_path):
    (tmp_path / "fail-flight").touch()
    job = client.enqueue(jobs.saga, tmp_path)
    with pytest.raises(ConnectionError):
        job.result(SECONDS)
    (tmp_path / "fail-flight").unlink()
    with pytest.raises(isthmus.ServiceError, match="anew"):
        job.retry()
    assert job.retry(force=True)
    assert job.result(SECONDS) == "booked"
    assert lines(tmp_path / "log") == ["hotel", "flight", "undo", "flight"]


@pytest.mark.parametrize(
    ("function", "how", "mode"),
    [
        *((jobs.reserving, how, "process") for how in ("sleep", "task", "here", "own code")),
        (jobs.reserving, "task", "thread"),
        (jobs.reserving_async, "sleep", "process"),
        (jobs.reserving_async, "task", "asyncio"),
    ],
)
def test_a_cancelled_job_runs_its_cleanup_steps(client, tmp_path, function, how, mode):
    (tmp_path / "hold-work").touch()
    job = client.enqueue(function, tmp_path, how, mode=mode)
    _ = asleep(job) if how == "sleep" else has_noted(tmp_path, "work")
    job.cancel()
    with pytest.raises(CancelledError):
        job.result(SECONDS)
    assert [word for word in lines(tmp_path / "log") if word != "work"] == ["reserve", "release"]
    assert states(job)["release"] == "succeeded"


def test_a_cancelled_job_names_the_cleanup_step_that_has_failed(client):
    def hold():
        try:
            isthmus.sleep("hold", 900)
        finally:
            isthmus.step("release", operator.truediv, 1, 0).result()

    job = client.enqueue(hold)
    asleep(job)
    job.cancel()
    with pytest.raises(CancelledError, match="cleanup step 'release' has failed: ZeroDivisionError"):
        job.result(SECONDS)


@pytest.mark.parametrize("how", ["sleep", "task"])
def test_a_job_can_be_cancelled_without_its_cleanup_steps(client, tmp_path, how):
    (tmp_path / "hold-work").touch()
    job = client.enqueue(jobs.reserving, tmp_path, how)
    _ = asleep(job) if how == "sleep" else has_noted(tmp_path, "work")
    job.cancel(cleanup=False)
    with pytest.raises(CancelledError):
        job.result(SECONDS)
    assert "release" not in {*lines(tmp_path / "log"), *states(job)}


@pytest.mark.parametrize("options", [{}, {"timeout": 600}], ids=["here", "task"])
def test_the_ack_of_a_step_counts_only_with_its_outcome(client, tmp_path, options):
    queue = client.queue(tmp_path.name)
    queue.put("order").result()
    job = client.enqueue(jobs.one, jobs.take, tmp_path, queue, kwargs=options)
    assert job.result(SECONDS) == "order"
    assert not queue.peek()


def test_a_plain_step_runs_in_the_process_of_its_job_like_a_task(client, tmp_path):
    assert client.enqueue(jobs.with_copies).result(SECONDS) == ([], True)
    queue = client.queue(tmp_path.name)
    queue.put("order").result()
    assert client.enqueue(jobs.after_careless_step, queue, client.lock("careless")).result(SECONDS) == "order"


def test_mistaken_calls_say_what_to_write(client):
    for function, args, options, words in [
        (jobs.awaiting_sleep, (), {}, "sleep_async"),
        (jobs.with_timeout_of_wait, (), {}, r"step\(name, function, timeout=5\)"),
        (jobs.one, (sorted, [1]), {"reverse": True}, "write kwargs={'reverse'"),
        (jobs.one, (jobs.fetch, "url"), {"timeout": 60}, r"step\(\) takes timeout as its own option"),
    ]:
        with pytest.raises(TypeError, match=words):
            client.enqueue(function, *args, kwargs=options).result(SECONDS)
    assert client.enqueue(jobs.one, jobs.fetch, "url", 7, kwargs={"timeout": 60}).result(SECONDS) == 7
    with pytest.raises(TypeError, match=r"enqueue\(\) takes timeout as its own option"):
        client.enqueue(jobs.fetch, "url", timeout=60)
    assert client.enqueue(jobs.fetch, "url", timeout=60, kwargs={"timeout": 7}).result(SECONDS) == 7


def test_an_update_with_the_function_of_a_step_names_that_of_its_job(client, tmp_path):
    (tmp_path / "fail-a").touch()
    with pytest.raises(ConnectionError):
        client.enqueue(jobs.one, jobs.note, tmp_path, "a").result(SECONDS)
    assert not client.find_jobs().update(jobs.fetch).changed
    with pytest.raises(ValueError, match="note is a step of one"):
        client.find_jobs().update(jobs.note)


def test_a_step_polls_by_snoozing(client, tmp_path):
    assert client.enqueue(jobs.one, jobs.poll, tmp_path).result(SECONDS) == "ready"
    assert lines(tmp_path / "log") == ["poll"] * 3


@pytest.mark.parametrize("mode", ["process", "asyncio"])
def test_a_coroutine_gives_up_its_process_when_all_its_tasks_wait(client, tmp_path, mode):
    job = client.enqueue(jobs.gathering, tmp_path, mode=mode)
    asleep(job)
    assert lines(tmp_path / "log") == ["c0", "c1", "c2"]
    job.run_now()
    assert job.result(SECONDS) == [None, 3]


def test_a_step_has_the_present_globals_of_a_function_of_the_script(client):
    assert client.enqueue(jobs.scaled_twice).result(SECONDS) == [10, 10, 20, 20]


def test_cancelling_a_job_stops_its_steps_and_a_retry_goes_on(client, tmp_path):
    log, gate = tmp_path / "pid", tmp_path / "gate"
    job = client.enqueue(jobs.one, tasks.say_pid_and_wait, log, gate)
    eventually(lambda: lines(log), "the step runs")
    assert not job.cancel()
    with pytest.raises(CancelledError):
        job.result(SECONDS)
    assert states(job) == {"only": "cancelled"}
    log.unlink()
    assert job.retry()
    os.kill(int(eventually(lambda: lines(log), "the step runs again")[0]), signal.SIGKILL)
    gate.touch()
    assert job.result(SECONDS) == "done"


def test_steps_take_the_options_of_tasks(client, tmp_path):
    def one(*call, **options):
        return client.enqueue(jobs.one, *call, kwargs=options).result(SECONDS)

    assert one(tasks.raise_until, tmp_path / "tries", 2, OSError, retries=2, backoff=0.01) == 2
    assert one(isthmus.command("echo"), "hi").stdout == b"hi\n"
    assert one(os.urandom, 16, cache=True) == one(os.urandom, 16, cache=True)
    with pytest.raises(isthmus.TaskTimeout):
        one(time.sleep, 100, timeout=0.1)
    with pytest.raises(isthmus.DeadlineExceeded):
        one(time.sleep, 100, deadline=0.2, retries=100)
    with pytest.raises(isthmus.ServiceError, match="step 'only' cannot have steps"):
        one(jobs.one, abs, 1)


@pytest.mark.parametrize("mode", ["process", "thread"])
@pytest.mark.parametrize("what", ["step", "step_id"])
def test_a_thread_that_may_be_of_another_job_is_refused(client, what, mode):
    with pytest.raises(isthmus.ClusterError, match=rf"{what}\(\) was called by another thread"):
        client.enqueue(jobs.from_other_thread, what, mode=mode).result(SECONDS)


def test_only_a_job_has_steps(client):
    with pytest.raises(isthmus.ClusterError, match="only in a job"):
        jobs.one(abs, 1)
    with pytest.raises(isthmus.ServiceError, match="start the function with enqueue"):
        client.submit(jobs.one, abs, 1).result(SECONDS)


def test_a_large_value_is_kept_and_passed_on(client, tmp_path):
    assert client.enqueue(jobs.large, tmp_path, 64 << 20).result(SECONDS) == (64 << 20, True)
    with pytest.raises(isthmus.LimitExceeded, match="step 'only' has more than 80 MiB"):
        client.enqueue(jobs.one, bytes, 81 << 20).result(SECONDS)


def test_more_jobs_than_may_wait_on_a_worker_all_succeed(cluster):
    cluster.scheduler()
    cluster.worker("--waiting-max", "24", slots=1)
    client = cluster.client()
    many = [client.enqueue(jobs.one, time.sleep, 0.01) for _ in range(100)]
    assert [job.result(SECONDS) for job in many] == [None] * 100


def test_a_job_gets_a_large_array_beside_a_class_of_a_source_text(client):
    module = sources.load(
        "class Box:\n    def size(self): return self.array.flags.writeable, self.array.size", "box"
    )
    box = module.Box()
    box.array = np.zeros(1 << 17)
    assert client.enqueue(jobs.one, operator.methodcaller("size"), box).result(SECONDS) == (True, 1 << 17)
