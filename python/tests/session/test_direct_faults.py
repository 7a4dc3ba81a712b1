"""Direct calls while executors, workers and schedulers are lost."""

from __future__ import annotations

import concurrent.futures
import contextlib
import os
import signal
import time

import pytest
from direct_support import (
    WAIT,
    AsyncLog,
    Log,
    MovedLog,
    SavedLog,
    book,
    direct,
    hold,
    is_direct,
    stopped,
    warm,
)
from kit.cluster import eventually, temporary_cluster

import isthmus


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1) as made:
        yield made


@pytest.fixture
def servers():
    with temporary_cluster() as made:
        yield made
        made.stop_everything(drain=False)


@pytest.mark.parametrize(("kind", "concurrency"), [(Log, 1), (Log, 2), (AsyncLog, 2)])
def test_a_call_that_crashes_is_blamed_and_not_repeated(client, kind, concurrency):
    with client.actor(kind, concurrency=concurrency, restarts=1) as log:
        assert isinstance(direct(log.do, os._exit, 1).exception(WAIT), isthmus.ExecutorCrashed)
        assert direct(log.do, "add", 1).result(WAIT) == 1


def test_the_waiting_call_of_another_client_survives_a_crash(client, tmp_path):
    with client.actor(Log, restarts=1) as log, isthmus.Client(client.address) as other:
        pid, same = log.do(os.getpid).result(WAIT), other.get_actor(log.actor_id)
        warm(same.do)
        running = direct(log.do, hold, tmp_path / "started")
        eventually((tmp_path / "started").exists, "it runs")
        waiting = same.do("add", 1)
        assert is_direct(waiting)
        os.kill(pid, signal.SIGKILL)
        assert isinstance(running.exception(WAIT), isthmus.ExecutorCrashed)
        assert (waiting.result(WAIT), log.do("all").result(WAIT)) == (1, [1])


def test_a_checkpoint_has_what_was_answered(client):
    with client.actor(SavedLog, restarts=1) as log:
        pid = log.do(os.getpid).result(WAIT)
        direct(log.do, "add", 1).result(WAIT)
        repeatable = log.do.options(idempotent=True)
        warm(repeatable)
        with stopped(pid):
            unread = repeatable("add", 2)
            os.kill(pid, signal.SIGKILL)
        assert (unread.result(WAIT), log.do("all").result(WAIT)) == (2, [1, 2])


def test_stopped_executors(client):
    with client.actor(Log) as patient, client.actor(Log) as timed:
        pids = client.gather([patient.do(os.getpid), timed.do(os.getpid)], WAIT)
        limited = timed.do.options(timeout=0.5, grace=0.1)
        warm(patient.do)
        warm(limited)
        with stopped(pids[0]), stopped(pids[1]):
            late, ended = patient.do("add", 1), limited()
            assert is_direct(ended)
            assert isinstance(ended.exception(WAIT), isthmus.TaskTimeout)
        assert (late.result(WAIT), direct(patient.do, "all").result(WAIT)) == (1, [1])


def test_a_drain_under_a_loop_of_calls_and_then_a_lost_worker(servers, tmp_path):
    servers.scheduler("--worker-lease", "2")
    first, client = servers.worker(name="first"), servers.client()
    log = client.actor(MovedLog, restarts=1)
    warm(log.do)
    servers.worker(name="second")
    pid, count = log.do(os.getpid).result(WAIT), 0
    first.terminate()
    while log.do(os.getpid).result(WAIT) == pid:
        count += 1
        assert log.do("add", count).result(WAIT) == count
    assert direct(log.do).result(WAIT) == count
    servers.worker(name="third")
    running = direct(log.do, hold, tmp_path / "started")
    servers.kill("second")
    assert isinstance(running.exception(WAIT), isthmus.TaskLost)
    assert direct(log.do, abs, -1).result(WAIT) == 1


def test_a_call_of_a_lost_session_may_have_run(servers, tmp_path):
    servers.scheduler()
    servers.worker()
    log = servers.client(reconnect_timeout=0.2).actor(Log)
    line = warm(log.do)
    running = direct(log.do, hold, tmp_path / "started")
    servers.kill("scheduler")
    assert running.exception(WAIT).may_have_run
    eventually(lambda: line._socket.fileno() < 0, "the line is closed")


@pytest.mark.parametrize("cancels", [False, True])
def test_a_call_whose_value_waits_for_its_second_copy_runs_once(servers, tmp_path, cancels):
    """The worker has reported the outcome, and forgotten the call, when it reads the inquiry about it."""
    scheduler = servers.scheduler("--worker-lease", str(WAIT))
    servers.worker(name="first")
    log = servers.client().options(idempotent=False).actor(Log)
    warm(log.do)
    copier, runs = servers.worker(name="second"), tmp_path / "runs"

    def book_in_a_pause():
        runs.write_bytes(b"")
        warm(log.do)
        # The sleeps are the lengths of the faults. The reports arrive in the first, and the inquiry is
        # answered in the second, before there can be a copy.
        with concurrent.futures.ThreadPoolExecutor(1) as pool, stopped(copier.pid):
            with stopped(scheduler.pid):
                future = log.do(book, runs, 1_500_000)
                assert is_direct(future)
                eventually(lambda: runs.stat().st_size, "the call has run")
                cancelling = pool.submit(lambda: cancels and future.cancel())
                time.sleep(0.05)
            time.sleep(0.05)
        told = "cancelled" if cancelling.result() else len(future.result(WAIT))
        return told, runs.stat().st_size

    assert [book_in_a_pause() for _ in range(5)] == [(1_500_000, 1)] * 5


def test_the_calls_of_a_durable_session_are_not_direct(servers, tmp_path):
    servers.scheduler("--state", str(tmp_path / "state"))
    servers.worker()
    client = servers.client()
    with client.actor(Log) as log:
        assert [log.do("add", 0).result(WAIT) for _ in range(10)] == list(range(1, 11))
    assert not client._engine.ledger.direct.last_call


def test_polling_a_future_does_not_wait_for_the_next_report(monkeypatch):
    monkeypatch.setattr("isthmus._session.direct.limits.REPORT_SECONDS", 10 * WAIT)
    with isthmus.Client(slots=1) as client:
        eventually(direct(client.actor(Log).do).done, "the answer is read")


def test_a_wait_of_no_time_reads_what_has_arrived(client):
    with client.actor(Log) as log:
        for submit in (lambda: direct(log.do), lambda: client.submit(time.sleep, 0.05)):
            future, end = submit(), time.monotonic() + WAIT
            while not future.done():
                assert time.monotonic() < end
                with contextlib.suppress(concurrent.futures.TimeoutError):
                    future.result(0)


def test_a_crash_is_blamed_on_its_call_even_if_the_end_of_the_actor_is_known_first(client):
    with isthmus.Client(client.address) as other:
        log = other.actor(Log)
        log.do().result(WAIT)
        same = client.get_actor(log.actor_id)
        ledger = same.do()._owner.ledger
        warm(same.do)
        with ledger.link_lock:
            future = same.do(os._exit, 1)
            assert is_direct(future)
            eventually(lambda: not other.actors(), "the actor has ended")
        assert isinstance(future.exception(WAIT), isthmus.ExecutorCrashed)


def test_a_call_that_is_killed_with_its_actor_says_that_it_may_have_begun(client, tmp_path):
    log = client.actor(Log)
    running, waiting = direct(log.do, hold, tmp_path / "started"), log.do()
    eventually((tmp_path / "started").exists, "it runs")
    log.kill()
    with pytest.raises(isthmus.ActorEnded, match="may have begun"):
        running.result(WAIT)
    assert "may have begun" not in str(waiting.exception(WAIT))
