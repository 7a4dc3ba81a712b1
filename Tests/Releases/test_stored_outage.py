"""Today's product goes on with the jobs that stored_outage.py has left failed, paused or in backoff.

The backup was made while the scheduler ran, and while a worker was busy with a job.
"""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS, eventually
from stored_kit import BATCHES, PYTHON, STORED, restored, temporary_cluster, title

import isthmus

DOWN = "ConnectionError: the database is down"
#: The numbers of the failed attempts of each job.
ERRORS = {
    "failed": [1, 2],
    "not idempotent": [1],
    "command": [1],
    "failed twice": [1, 2],
    "updated": [1],
    "cancelled": [],
    "backoff": [1],
    "last retry": [1],
    "paused in backoff": [1],
    "paused": [],
}


def check_as_stored(client: isthmus.Client, edition: str) -> dict[str, isthmus.Job]:
    """Returns the jobs by their names in the script."""
    (message,) = client.queue(f"{edition}-reports").peek()
    reports = {status["key"].partition("/")[2]: (status, details) for status, details in message.value}
    jobs = {way: client.job(status["id"]) for way, (status, _) in reports.items()}
    assert jobs.keys() == {*ERRORS, "running"}
    for way, attempts in ERRORS.items():
        status, details = reports[way]
        status_today, details_today = jobs[way].status(), jobs[way].details()
        # An unfinished job may get another task.
        names = status if status["ended"] else ("function", "key", "enqueued", "ended", "attempt", "number")
        assert [getattr(status_today, name) for name in names] == [status[name] for name in names], way
        assert {name: getattr(details_today, name) for name in details} == details, way
        assert [attempt for attempt, _, _ in details_today.errors] == attempts, way

    (order, prices), keywords = jobs["failed"].arguments()
    assert (repr(order), keywords) == ("Order(number=7)", {"currency": "EUR"})
    assert np.array_equal(prices, np.arange(1_000))
    details = jobs["failed"].details()
    assert details.stdout == "billing order 7\n"
    assert details.stderr.startswith("connecting\n")
    assert "the database is slow" in details.log
    assert "in invoice" in details.traceback
    assert [error for _, _, error in details.errors] == [DOWN, DOWN]
    return jobs


def end_backoff(job: isthmus.Job) -> None:
    """The release has kept the time of the retry only in its memory. It follows from that of the error."""
    (_, failed, _), *_ = job.details().errors
    eventually(lambda: job.status().due - failed >= timedelta(hours=0.5), "the job has its due time")
    job.run_now()


def check_unfinished(client: isthmus.Client, edition: str, jobs: dict[str, isthmus.Job]) -> None:
    end_backoff(jobs["backoff"])
    assert jobs["backoff"].result(DEADLINE_SECONDS) == 2
    end_backoff(jobs["last retry"])
    # If it had all its retries again, it would now wait for an hour.
    with pytest.raises(ConnectionError, match="is gone"):
        jobs["last retry"].result(DEADLINE_SECONDS)
    assert [attempt for attempt, _, _ in jobs["last retry"].details().errors] == [1, 2]
    assert jobs["running"].result(DEADLINE_SECONDS) == "done"
    assert [each.result(DEADLINE_SECONDS) for each in client.attach(edition)] == [70_000]


def check_retries(jobs: dict[str, isthmus.Job]) -> None:
    values = {"failed": "order 7: 499500 EUR", "failed twice": 3, "updated": "mended", "cancelled": 1024}
    for way, value in values.items():
        assert jobs[way].retry(), way
        assert jobs[way].result(DEADLINE_SECONDS) == value
    assert jobs["command"].retry()
    assert jobs["command"].result(DEADLINE_SECONDS).stdout == b"sent order 8\n"


def check_pauses(client: isthmus.Client, edition: str, jobs: dict[str, isthmus.Job]) -> None:
    """The worker has run later jobs by now, so only the pauses have held these back."""
    paused = [jobs["paused"], jobs["paused in backoff"]]
    assert [(job.status().attempt, job.status().ended) for job in paused] == [(0, None), (1, None)]
    assert client.find_jobs(function=f"__main__:ship_{edition}").resume()
    end_backoff(jobs["paused in backoff"])
    assert [job.result(DEADLINE_SECONDS) for job in paused] == [1, 2]

    orders = client.queue(f"{edition}-orders")
    assert orders.status().ready == 1
    assert orders.resume()
    assert client.queue(f"{edition}-served").get(DEADLINE_SECONDS).value == "order 9"

    schedule = client.get_schedule(edition)
    assert schedule.resume()
    schedule.run_now()
    assert client.queue(f"{edition}-ticks").get(DEADLINE_SECONDS).value == "tick"


@pytest.mark.parametrize("store", ["journal", "redis", "backup"])
@pytest.mark.parametrize("state", sorted(STORED.glob(f"*/{PYTHON}/outage")), ids=title)
def test_failed_paused_and_backed_off_jobs_go_on(state: Path, store: str) -> None:
    with temporary_cluster() as cluster, restored(cluster, state, store), cluster.client() as client:
        editions = {edition: check_as_stored(client, edition) for edition in BATCHES}
        cluster.environment["DATABASE"] = "up"
        cluster.worker(*(f"--label={label}=yes" for label in (*BATCHES, "late")))
        for edition, jobs in editions.items():
            check_unfinished(client, edition, jobs)
            check_retries(jobs)
            check_pauses(client, edition, jobs)

        # These may have done their work, so they are retried only by force.
        unsafe = client.find_jobs("failed", function="attempt")
        assert unsafe.retry().changed == 0
        assert unsafe.retry(force=True).changed == len(BATCHES)
        assert [jobs["not idempotent"].result(DEADLINE_SECONDS) for jobs in editions.values()] == [2, 2]
