"""`cancel()` returns True only if the function is never called, and otherwise lets the task go on."""

import os
import signal
import threading
import time
from concurrent.futures import CancelledError, ProcessPoolExecutor
from multiprocessing import get_context

import pytest
from kit.cancelling import check_answers, gated, in_backlog, noted
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.state import lines, up

import isthmus


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, shutdown_grace=0) as made:
        yield made


@pytest.mark.parametrize(
    "options", [None, {}, {"idempotent": False}, {"mode": "thread", "concurrency": 4}], ids=str
)
def test_in_a_backlog_as_in_a_pool(client, tmp_path, options):
    log = tmp_path / "log"
    with ProcessPoolExecutor(2, get_context("spawn")) as pool:
        view = pool if options is None else client.options(**options)
        futures = [view.submit(in_backlog, log, number) for number in range(3_000)]
        futures[300].result(DEADLINE_SECONDS)
        check_answers(futures, [future.cancel() for future in futures], log)


def test_in_a_chain(client, tmp_path):
    log, futures = tmp_path / "log", []
    for number in range(3_000):
        futures.append(client.submit(in_backlog, log, number, *futures[-1:]))
    futures[50].result(DEADLINE_SECONDS)
    check_answers(futures, [future.cancel() for future in futures], log)


def test_the_calls_of_an_actor_that_remain_keep_their_order(client, tmp_path):
    class Writer:
        def write(self, number):
            return in_backlog(tmp_path / "log", number)

    actor = client.actor(Writer)
    futures = [actor.write(number) for number in range(3_000)]
    futures[50].result(DEADLINE_SECONDS)
    answers = [number % 20 != 0 and future.cancel() for number, future in enumerate(futures)]
    check_answers(futures, answers, tmp_path / "log")
    assert lines(tmp_path / "log") == sorted(lines(tmp_path / "log"), key=int)


def test_cancel_all_cancels_only_what_has_not_begun(client, tmp_path):
    futures = [client.submit(in_backlog, tmp_path / "log", number) for number in range(3_000)]
    futures[300].result(DEADLINE_SECONDS)
    client.cancel_all()
    check_answers(futures, [future.cancelled() for future in futures], tmp_path / "log")


def test_jobs(client, tmp_path):
    jobs = [client.enqueue(noted, tmp_path / "log", number) for number in range(300)]
    gone = {str(number) for number, job in enumerate(jobs) if job.cancel()}
    eventually(lambda: all(job.status().ended for job in jobs), "all have ended")
    assert not gone & set(lines(tmp_path / "log"))


def test_jobs_that_have_begun_can_go_on(client, tmp_path):
    jobs = [client.enqueue(gated, tmp_path / "gate") for _ in range(50)]
    eventually(lambda: all(job.status().state == "running" for job in jobs[:2]), "both slots are busy")
    answers = [job.cancel(running=False) for job in jobs]
    (tmp_path / "gate").touch()
    assert answers == [False] * 2 + [True] * 48
    eventually(lambda: all(job.status().state == "succeeded" for job in jobs[:2]), "both have ended")


def test_a_task_that_waits_for_its_retry_has_begun(client, tmp_path):
    def flaky():
        noted(tmp_path / "log", 0, seconds=0)
        return 1 / (isthmus.get_task().attempt - 1)

    future = client.options(retries=1, backoff=0.4).submit(flaky)
    eventually(lambda: lines(tmp_path / "log"), "it has run once")
    assert (future.cancel(), future.result(DEADLINE_SECONDS)) == (False, 1)


def test_nobody_gets_the_value_of_a_stopped_task(client):
    for _ in range(50):
        first = client.submit(abs, -1)
        if first.cancel(running=True):
            with pytest.raises(CancelledError):
                client.submit(abs, client.submit(abs, first)).result(DEADLINE_SECONDS)


def test_a_long_series_needs_few_round_trips_and_the_other_tasks_go_on(client, tmp_path, monkeypatch):
    gate = client.submit(gated, tmp_path / "gate")
    futures = [client.submit(bool, gate) for _ in range(20_000)]
    threads, waits = [], []
    for future in futures[0], futures[-2]:
        future.add_done_callback(lambda _: threads.append(threading.current_thread()))
    lead = client._engine.lead
    wait_for = lead.wait_for
    monkeypatch.setattr(lead, "wait_for", lambda *given: waits.append(time.sleep(0.02)) or wait_for(*given))
    assert all(future.cancel() for future in futures[:-1])
    assert len(waits) < 50
    assert threads == [threading.current_thread()] * 2
    (tmp_path / "gate").touch()
    assert futures[-1].result(DEADLINE_SECONDS) is False


def test_without_an_answer_it_is_false(cluster, monkeypatch):
    monkeypatch.setattr("isthmus._base.limits.CANCEL_SECONDS", 0.3)
    scheduler, client = cluster.scheduler(), cluster.client()
    futures = [client.submit(abs, number) for number in range(1_000)]
    client.flush(DEADLINE_SECONDS)
    scheduler.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, scheduler.pid, os.WSTOPPED)
    try:
        assert not any(future.cancel() for future in futures)
    finally:
        scheduler.send_signal(signal.SIGCONT)
    eventually(lambda: all(future.cancelled() for future in futures), "the requests have arrived")


def test_an_attached_future_answers_for_its_original(cluster, tmp_path):
    up(cluster, slots=1)
    owner = cluster.client().detached("night")
    originals = [owner.submit(gated, tmp_path / "gate") for _ in range(2)]
    eventually(originals[0].running, "it runs")
    owner.flush(DEADLINE_SECONDS)
    first, second = cluster.client().attach("night")
    assert (first.cancel(), first.running(), second.cancel()) == (False, True, True)
    (tmp_path / "gate").touch()
    owner.shutdown()
