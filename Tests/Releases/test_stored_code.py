"""Today's product runs what stored_code.py has left in a release, with the code that only the state has."""

from __future__ import annotations

from concurrent.futures import CancelledError
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS
from stored_kit import BATCHES, PYTHON, STORED, restored, temporary_cluster, title
from stored_project import offer_packages

import isthmus


def label(amount: int, edition: str) -> str:
    """Each word comes from another module, data file, variable or package."""
    return f"{10 * amount} EUR/kg Corinth {edition} small=1 tiny=1"


def check_jobs(client: isthmus.Client, edition: str) -> None:
    jobs = client.queue(f"{edition}-jobs").get(DEADLINE_SECONDS).value
    assert jobs["without packages"].result(DEADLINE_SECONDS) == f"10 EUR/kg Corinth {edition}"
    assert jobs["pending"].result(DEADLINE_SECONDS) == label(2, edition)
    assert jobs["succeeded"].result(DEADLINE_SECONDS) == label(3, edition)
    status = jobs["succeeded"].status()
    assert (status.attempt, status.done, status.total, status.message) == (1, 1, 2, "half")
    with pytest.raises(ValueError, match="plum is rejected"):
        jobs["failed"].result(DEADLINE_SECONDS)
    with pytest.raises(CancelledError):
        jobs["cancelled"].result(DEADLINE_SECONDS)
    assert jobs["limited"].status().task is None
    assert jobs["scheduled"].status().state == "scheduled"
    assert client.enqueue(abs, 1, key=edition).id == jobs["scheduled"].id


def check_definitions(client: isthmus.Client, edition: str) -> None:
    client.queue(f"{edition}-served").put(5)
    labels = [client.queue(f"{edition}-labels").get(DEADLINE_SECONDS) for _ in range(2)]
    assert sorted(each.value for each in labels) == [label(4, edition), label(5, edition)]
    assert client.queue(f"{edition}-ticks").get(DEADLINE_SECONDS).value == label(6, edition)


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", sorted(STORED.glob(f"*/{PYTHON}/code")), ids=title)
def test_jobs_definitions_and_batches_keep_their_code_and_packages(state: Path, store: str) -> None:
    with temporary_cluster() as cluster, restored(cluster, state, store), cluster.client() as client:
        # No worker is there yet, so these have not just run again.
        assert [len(client.jobs(each)) for each in ("succeeded", "failed")] == [len(BATCHES)] * 2
        offer_packages(cluster)
        cluster.worker("--label", "late=yes")
        for edition in BATCHES:
            check_jobs(client, edition)
            check_definitions(client, edition)
            assert [each.result(DEADLINE_SECONDS) for each in client.attach(edition)] == [label(7, edition)]
        assert {each.name: each.failures for each in client.schedules()} == dict.fromkeys(BATCHES, 0)
