"""Today's product knows how the jobs of a release have failed, and which of its tasks may have begun."""

from __future__ import annotations

import traceback
from concurrent.futures import CancelledError
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from stored_kit import BATCHES, PYTHON, STORED, restored, temporary_cluster, title

import isthmus

#: For each job of stored_failures.py: its state, its number of calls, and the class and words of its error.
ENDS = {
    "retried": ("failed", 3, ValueError, "order 7 is declined"),
    "exited": ("failed", 1, RuntimeError, r"SystemExit\(3\)"),
    "timed out": ("failed", 1, isthmus.TaskTimeout, None),
    "crashed": ("failed", 1, isthmus.ExecutorCrashed, "code 9"),
    "command": ("failed", 2, isthmus.CommandFailed, "(?s)status 4.*no stock"),
    "swift": ("failed", 2, isthmus.RemoteError, "Oops: no stock"),
    "lost": ("failed", 1, isthmus.TaskLost, "on worker doomed"),
    "cancelled": ("cancelled", 0, CancelledError, None),
    "stopped": ("cancelled", 1, CancelledError, None),
}


def check_failures(client: isthmus.Client, release: str) -> None:
    (message,) = client.queue("statuses").peek()
    released = {each["key"]: each for each in message.value}
    assert released.keys() == {f"{edition}/{way}" for edition in BATCHES for way in ENDS}
    assert [each.key for each in client.jobs()] == list(released)
    for key, fields in released.items():
        state, calls, kind, words = ENDS[key.partition("/")[2]]
        job = client.job(fields["id"])
        status = job.status()
        # A status may gain fields.
        assert {name: getattr(status, name) for name in fields} == fields
        assert status.state == state, key
        # An attempt that a worker gives back has a number too.
        assert status.attempt >= calls, key
        with pytest.raises(kind, match=words) as raised:
            job.result(DEADLINE_SECONDS)
        if release == "504d8a58":
            with pytest.raises(isthmus.ServiceError, match="cannot be retried"):
                job.retry()
        elif key.endswith("/retried"):
            assert job.arguments() == (("order 7",), {"amount": 12})
        elif key.endswith("/swift"):
            assert job.arguments() == (("no stock",), {})
        if key.endswith("/retried"):
            assert (type(raised.value).__name__, raised.value.code) == ("Declined", status.attempt)
            assert (status.done, status.total, status.message) == (status.attempt, 3, "charging 12")
            assert "in charge" in "".join(traceback.format_exception(raised.value))


def restart_from_a_new_snapshot(cluster: Cluster, client: isthmus.Client) -> None:
    state, filler = cluster.directory / "state", client.queue("filler")
    (segment,) = state.glob("segment-*")
    while "snapshot taken" not in cluster.log("scheduler"):
        filler.put(bytes(500_000)).result(DEADLINE_SECONDS)
        filler.purge()
    eventually(lambda: not segment.exists(), "the snapshot replaces the segment of the release")
    client.shutdown()
    cluster.kill("scheduler")
    cluster.scheduler("--state", str(state))


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", sorted(STORED.glob(f"*/{PYTHON}/failures")), ids=title)
def test_failed_jobs_keep_their_status_and_error(state: Path, store: str) -> None:
    # There is no worker, so no job can have failed again.
    with temporary_cluster() as cluster, restored(cluster, state, store):
        client = cluster.client()
        release = state.parents[1].name
        check_failures(client, release)
        # Today's snapshot must hold jobs that lack what it stores of new ones. It is the same in both stores.
        if store == "journal":
            restart_from_a_new_snapshot(cluster, client)
            check_failures(cluster.client(), release)


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", sorted(STORED.glob("*/cancelling")), ids=title)
def test_the_answers_of_cancel_stay_true(state: Path, store: str) -> None:
    with temporary_cluster() as cluster, restored(cluster, state, store):
        batches = [cluster.client().attach(edition) for edition in BATCHES]
        # The first answer needs the entry 130, and the second 132.
        assert [[each.cancel() for each in batch] for batch in batches] == [[False, True]] * len(BATCHES)
        cluster.worker(*(f"--label={edition}=yes" for edition in BATCHES))
        assert [begun.result(DEADLINE_SECONDS).stdout for begun, _ in batches] == [b"ran\n"] * len(BATCHES)
        # Without the entry 131, the worker would have got these too.
        tasks = {each["name"]: each["task"] for each in cluster.listing("tasks")["tasks"]}
        eventually(
            lambda: all("is suspended" in cluster.verb("explain", tasks[name]).stdout for name in BATCHES),
            "the tasks of the absent clients are held back",
        )
