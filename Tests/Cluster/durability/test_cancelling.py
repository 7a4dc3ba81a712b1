"""What `cancel()` answers stays true when the scheduler is replaced."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cancelling import check_answers, gated, noted
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.state import lines, up

import isthmus

STORED = Path(__file__).parent.parent / "stored" / "cancelling"


def suspend(client, monkeypatch):
    """Like a series of cancellations that has not ended."""
    monkeypatch.setattr("isthmus._base.limits.SUSPENSION_IDLE_SECONDS", 3600)
    engine = client._engine
    with engine.ledger.link_lock:
        engine.link.suspension.ask()
    engine.push()
    eventually(lambda: engine.link.suspension.is_unbegun(engine.ledger.sequence, 0), "they are suspended")


def test_workers_that_return_show_what_has_not_begun(cluster, tmp_path):
    state, log = ("--state", str(cluster.directory / "state")), tmp_path / "log"
    cluster.scheduler(*state, name="old")
    cluster.worker(slots=2)
    client = cluster.client()
    futures = [client.submit(noted, log, number, seconds=0.01) for number in range(3_000)]
    client.flush(DEADLINE_SECONDS)
    futures[30].result(DEADLINE_SECONDS)
    cluster.kill("old")
    cluster.scheduler(*state)
    check_answers(futures, [future.cancel() for future in futures], log)


def test_without_its_worker_only_the_store_can_tell(cluster, tmp_path):
    up(cluster, slots=1)
    client = cluster.client()
    gate = client.submit(gated, tmp_path / "gate")
    kept, dropped = client.submit(bool, gate), client.submit(bool, gate)
    single = client.options(idempotent=False).submit(bool, gate)
    client.flush(DEADLINE_SECONDS)
    eventually(gate.running, "it runs")
    cluster.kill("up")
    up(cluster, slots=1)
    assert (kept.cancel(), single.cancel()) == (False, True)
    client.cancel_all()
    with pytest.raises(isthmus.TaskLost, match="may have run"):
        dropped.result(DEADLINE_SECONDS)
    (tmp_path / "gate").touch()
    assert kept.result(DEADLINE_SECONDS) is False


def test_a_suspension_outlasts_its_scheduler(cluster, tmp_path, monkeypatch):
    cluster.scheduler("--state", str(cluster.directory / "state"))
    client, log = cluster.client(), tmp_path / "log"
    futures = [client.submit(noted, log, number) for number in range(40)]
    suspend(client, monkeypatch)
    cluster.kill("scheduler")
    answers = [number % 2 and future.cancel() for number, future in enumerate(futures)]
    # This keeps the client from returning before the new scheduler has had time for its tasks.
    with client._engine.ledger.link_lock:
        up(cluster)
        assert cluster.client().submit(abs, -1).result(DEADLINE_SECONDS) == 1
        assert not lines(log)
    check_answers(futures, answers, log)


def test_a_detached_client_that_dies_while_it_cancels_loses_nothing(cluster):
    cluster.scheduler()
    program = f"""if True:
        import isthmus, os
        from isthmus._base import limits
        limits.CANCEL_SERIES_SECONDS = 0
        night = isthmus.Client({cluster.address!r}).detached("night")
        futures = [night.submit(abs, number) for number in range(200)]
        os._exit(not all(future.cancel() for future in futures[100:]))
    """
    subprocess.run([sys.executable, "-c", program], env=cluster.environment, check=True, timeout=60)
    cluster.worker()
    futures = cluster.client().attach("night")
    assert [future.result(DEADLINE_SECONDS) for future in futures[:100]] == list(range(100))
    eventually(lambda: all(future.cancelled() for future in futures[100:]), "the others are cancelled")


@pytest.mark.parametrize("version", sorted(path.name for path in STORED.iterdir()))
def test_the_entries_of_each_version_are_read(cluster, version):
    """A batch has a task that may have run and one that has not. Another client has suspended its task."""
    shutil.copytree(STORED / version, cluster.directory / "state").chmod(0o700)
    cluster.scheduler("--state", str(cluster.directory / "state"), "--results-expiry", "never")
    begun, unbegun = cluster.client().attach("night")
    assert (begun.cancel(), begun.running(), unbegun.cancel()) == (False, True, True)
    cluster.worker()
    assert begun.result(DEADLINE_SECONDS).stdout == b"ran\n"
    task = (STORED / version / "suspended").read_text().strip()
    assert "is suspended" in cluster.verb("explain", task).stdout
