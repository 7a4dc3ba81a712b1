"""A job goes on at its steps, and never gets the value of another one."""

from __future__ import annotations

import operator
import os
import re
import signal
import time
from concurrent.futures import CancelledError

import cluster_tasks as tasks
import numpy as np
import pytest
import step_jobs as jobs
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import RELEASE, eventually, temporary_cluster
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
    client.find_jobs().cancel()
    eventually(lambda: not client.find_jobs().delete().skipped, "the jobs of the test are gone")
    client.shutdown()


def without_task(job, state):
    def status():
        found = job.status()
        assert not found.ended, found
        is_waiting = state == "scheduled" or "waits for the step" in (found.error or "")
        return found if found.state == state and found.task is None and is_waiting else None

    return eventually(status, f"the job is {state} without a task")


def states(job):
    return {step.name: step.state for step in job.details().steps}


def test_a_job_sleeps_without_a_process_and_repeats_no_step(client, tmp_path):
    job = client.enqueue(jobs.order, tmp_path)
    status = without_task(job, "scheduled")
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


def test_a_running_step_outlives_the_process_of_its_job_and_is_joined(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker(slots=3)
    (tmp_path / "hold-charge").touch()
    job = cluster.client().enqueue(jobs.joining, tmp_path)
    assert job.result(SECONDS) == "receipt"
    assert (job.status().attempt, lines(tmp_path / "log")) == (2, ["charge", "s0"])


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
    assert lines(tmp_path / "log") == ["first", "second", "ship", "tell", "ship"]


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
    assert without_task(job, "waiting").error == "it waits for the step 'a'"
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
        ("function", "'pay' was recorded as a call of step_jobs:note, and is now a call of step_jobs:other"),
        ("arguments", "'pay' was recorded as a call of step_jobs:note with other arguments"),
        ("captured", "'pay' was recorded as .* with other arguments or captured values"),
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

        def new_price(amount):
            return amount * 3

        new_price.__qualname__ = price.__qualname__

        def bill():
            added = isthmus.step("added", abs, -1).result() if factor == 3 else 0
            total = isthmus.step("price", price if factor == 2 else new_price, 10).result()
            isthmus.sleep("wait", jobs.DAY)
            return total + added

        return bill

    job = client.enqueue(version(2))
    without_task(job, "scheduled")
    assert job.update(version(3))
    assert job.run_now()
    assert job.result(SECONDS) == 21


@pytest.mark.parametrize("mode", ["process", "thread"])
def test_a_job_that_catches_exceptions_gives_up_its_process_and_keeps_its_limit(client, tmp_path, mode):
    (tmp_path / "hold-slow").touch()
    job = client.enqueue(jobs.catching, tmp_path, mode=mode, limit=isthmus.Limit("one"))
    without_task(job, "waiting")
    other = client.enqueue(jobs.note, tmp_path, "other", limit=isthmus.Limit("one"))
    assert "limit" in other.status().error
    (tmp_path / "hold-slow").unlink()
    assert job.result(SECONDS) == "right"
    other.result(SECONDS)
    assert lines(tmp_path / "log") == ["slow", "other"]


@pytest.mark.parametrize(
    ("function", "mode"),
    [
        (jobs.cleaning_up, "process"),
        (jobs.cleaning_up, "thread"),
        (jobs.cleaning_up_in_generator, "process"),
        (jobs.cleaning_up_in_finalizer, "process"),
        (jobs.cleaning_up_in_finalizer, "thread"),
        (jobs.cleaning_up_in_finalizer_of_coroutine, "process"),
        (jobs.cleaning_up_in_finalizer_of_coroutine, "asyncio"),
        (jobs.cleaning_up_in_other_task, "asyncio"),
        (jobs.cleaning_up_after_gather, "process"),
        (jobs.cleaning_up_after_wait, "process"),
    ],
)
def test_a_job_keeps_its_process_rather_than_clean_up_early(client, tmp_path, function, mode):
    job = client.enqueue(function, tmp_path, mode=mode)
    eventually(lambda: lines(tmp_path / "warnings"), "the job says why it keeps its process")
    warning = (tmp_path / "warnings").read_text()
    assert re.search(r"keeps its process .*step_jobs(.py:\d+|.Stage) would", warning)
    assert not lines(tmp_path / "log")
    assert job.run_now()
    job.result(SECONDS)
    assert lines(tmp_path / "log") == ["cleanup"]


@pytest.mark.parametrize("mode", ["process", "thread", "asyncio"])
def test_the_finalizer_of_an_argument_does_not_run_early(client, tmp_path, mode):
    function = jobs.holding_argument_async if mode == "asyncio" else jobs.holding_argument
    client.enqueue(function, tmp_path, jobs.LoadedAsStage(tmp_path), mode=mode)
    assert "step_jobs.Stage" in eventually(lambda: lines(tmp_path / "warnings"), "the job warns")
    assert not lines(tmp_path / "log")


@pytest.mark.parametrize("mode", ["process", "thread"])
def test_a_job_gives_up_its_process_if_a_module_keeps_the_object_with_a_finalizer(client, tmp_path, mode):
    job = client.enqueue(jobs.keeping_stage_in_module, tmp_path, mode=mode)
    without_task(job, "scheduled")
    assert not lines(tmp_path / "log")


@pytest.mark.parametrize("mode", ["process", "thread"])
@pytest.mark.parametrize(
    ("what", "words"),
    [
        ("file", "a lock on /"),
        ("file of module", "a lock on /"),
        ("transaction", "a lock on /"),
        ("socket", "an open socket"),
        ("compiled", "pyarrow.lib.OSFile"),
    ],
)
def test_a_job_keeps_its_process_for_what_it_has_open(client, tmp_path, what, words, mode):
    job = client.enqueue(jobs.holding, tmp_path, what, mode=mode)
    eventually(lambda: lines(tmp_path / "warnings"), "the job says why it keeps its process")
    assert words in (tmp_path / "warnings").read_text()
    assert job.status().state == "running"
    assert job.run_now()
    job.result(SECONDS)


def test_a_job_gives_up_its_process_if_its_files_are_closed_or_kept_by_a_module(client, tmp_path):
    without_task(client.enqueue(jobs.keeping_resources_in_module, tmp_path), "scheduled")


def test_a_task_that_is_stopped_while_it_fails_leaves_no_object_that_holds_up_a_job(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker(slots=1)
    client = cluster.client()
    (tmp_path / "hold-describing").touch()
    future = client.submit(jobs.failing_slowly, tmp_path, jobs.LoadedAsStage(tmp_path))
    eventually(lambda: lines(tmp_path / "log"), "the executor describes the error")
    future.cancel(running=True)
    without_task(client.enqueue(jobs.sleep, "long", jobs.DAY), "scheduled")
    assert lines(tmp_path / "log") == ["describing", "cleanup"]


def test_mistaken_calls_say_what_to_write(client, caplog):
    for function, args, options, words in [
        (jobs.awaiting_sleep, (), {}, "sleep_async"),
        (jobs.with_timeout_of_wait, (), {}, r"step\(name, function, timeout=5\)"),
        (jobs.one, (sorted, [1]), {"reverse": True}, "write kwargs={'reverse'"),
    ]:
        with pytest.raises(TypeError, match=words):
            client.enqueue(function, *args, kwargs=options).result(SECONDS)
    assert client.enqueue(jobs.one, jobs.fetch, "url", 7, kwargs={"timeout": 60}).result(SECONDS) == 7
    assert "does not get it" not in caplog.text
    assert client.enqueue(jobs.one, jobs.fetch, "url", kwargs={"timeout": 60}).result(SECONDS) is None
    assert "step() takes timeout as its own option, so fetch() does not get it" in caplog.text
    with pytest.raises(TypeError, match=r"enqueue\(\) takes timeout as its own option"):
        client.enqueue(jobs.fetch, "url", timeout=60)
    assert client.enqueue(jobs.fetch, "url", timeout=60, kwargs={"timeout": 7}).result(SECONDS) == 7


def test_an_update_with_the_function_of_a_step_names_that_of_its_job(client, tmp_path, caplog):
    (tmp_path / "fail-a").touch()
    with pytest.raises(ConnectionError):
        client.enqueue(jobs.one, jobs.note, tmp_path, "a").result(SECONDS)
    assert not client.find_jobs().update(jobs.fetch).changed
    assert "update()" not in caplog.text
    assert not client.find_jobs().update(jobs.note).changed
    assert "note is a step of one" in caplog.text


def test_a_step_polls_by_snoozing(client, tmp_path):
    assert client.enqueue(jobs.one, jobs.poll, tmp_path).result(SECONDS) == "ready"
    assert lines(tmp_path / "log") == ["poll"] * 3


def test_a_job_keeps_its_process_until_its_threads_have_done_their_work(client, tmp_path):
    job = client.enqueue(jobs.in_threads, tmp_path)
    eventually((tmp_path / "waited").exists, "it has waited longer than a job without threads")
    (tmp_path / "go").touch()
    without_task(job, "scheduled")
    assert states(job) == {"long": "scheduled", "late": "succeeded"}
    job.run_now()
    assert job.result(SECONDS) == 1


@pytest.mark.parametrize("mode", ["process", "asyncio"])
def test_a_coroutine_gives_up_its_process_when_all_its_tasks_wait(client, tmp_path, mode):
    job = client.enqueue(jobs.gathering, tmp_path, mode=mode)
    without_task(job, "scheduled")
    assert lines(tmp_path / "log") == ["c0", "c1", "c2"]
    job.run_now()
    assert job.result(SECONDS) == [None, 3]


def test_a_job_keeps_its_lock_for_as_long_as_its_step_takes(client, tmp_path):
    (tmp_path / "hold-slow").touch()
    client.enqueue(jobs.with_lock, tmp_path).result(SECONDS)
    assert lines(tmp_path / "log") == ["locked", "slow"]


def test_a_step_has_the_present_globals_of_a_function_of_the_script(client):
    assert client.enqueue(jobs.scaled_twice).result(SECONDS) == [10, 10, 20, 20]


def test_a_timeout_around_a_step_still_ends(client, tmp_path):
    (tmp_path / "hold-slow").touch()
    assert client.enqueue(jobs.with_timeout, tmp_path).result(SECONDS) == "late"


def test_cancelling_a_job_stops_its_steps_and_a_retry_goes_on(client, tmp_path):
    log, gate = tmp_path / "pid", tmp_path / "gate"
    job = client.enqueue(jobs.one, tasks.say_pid_and_wait, log, gate)
    without_task(job, "waiting")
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


def test_steps_have_the_code_that_the_client_of_their_job_has_sent(shared, tmp_path):
    (tmp_path / "tariff.py").write_text("RATE = 7\n")

    def rate():
        return __import__("tariff").RATE, os.environ["SHOP"]

    with shared.client(py_modules=[tmp_path / "tariff.py"], env={"SHOP": "tea"}) as client:
        assert client.enqueue(jobs.one, rate, keep=1).result(SECONDS) == (7, "tea")


def test_the_python_steps_of_a_swift_job_have_that_code_too(shared, tmp_path):
    (tmp_path / "step_module.py").write_text("import os\ndef answer(): return os.environ['SHOP']\n")
    with shared.client(py_modules=[tmp_path / "step_module.py"], env={"SHOP": "tea"}) as client:
        job = client.enqueue(isthmus.swift("stepJob"), "module", str(tmp_path / "log"), keep=1)
        assert job.result(SECONDS) == "tea"


def test_a_large_value_is_kept_and_passed_on(client, tmp_path):
    assert client.enqueue(jobs.large, tmp_path, 64 << 20).result(SECONDS) == (64 << 20, True)
    with pytest.raises(isthmus.ServiceError, match=r"step 'only' has failed.*more than 80 MiB"):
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
