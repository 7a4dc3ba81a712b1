"""A scheduler goes on from the journal of another release.

`Tests/Support/NextRelease` stands in for the next one.
"""

from __future__ import annotations

import os
import shutil
import struct

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, Cluster, eventually
from kit.state import up
from write_actors import ACTORS
from write_journal import JOURNALS
from write_options import OPTIONS
from write_services import PREFIXES, SERVICES

STAND_IN = RELEASE / "NextRelease"


def test_the_journal_of_the_next_minor_version_is_read(cluster: Cluster) -> None:
    folder, large = cluster.directory, os.urandom(100_000)
    arguments = ("--directory", str(folder), "--state", str(folder / "state"))
    process = cluster.start("new", *arguments, binary=STAND_IN)
    eventually(lambda: "scheduler leads" in cluster.log("new"), "the next release leads")
    with cluster.client() as client, client.detached("night") as batch:
        batch.submit(bytes, large)
    cluster.expected_dead.add("new")
    process.terminate()
    assert process.wait(DEADLINE_SECONDS) == 0
    segment = (folder / "state" / "segment-1").read_bytes()
    assert struct.unpack_from("<II", segment, 8) == (1, 1)
    assert b"written by" in segment

    up(cluster)
    assert [future.result(DEADLINE_SECONDS) for future in cluster.client().attach("night")] == [large]
    assert "damaged" not in cluster.log("up")


@pytest.mark.parametrize("release", sorted(path.name for path in JOURNALS.iterdir()))
def test_the_journal_of_each_release_is_read(cluster: Cluster, release: str) -> None:
    shutil.copytree(JOURNALS / release, cluster.directory / "state").chmod(0o700)
    up(cluster, "--swift", str(RELEASE / "TestFunctions"), "--results-expiry", "never")
    client = cluster.client()
    assert [batch.name for batch in client.batches()] == ["finished", "waiting"]
    power, dependant, raised, large = client.attach("finished")
    assert [each.result(DEADLINE_SECONDS) for each in (power, dependant, large)] == [
        1024,
        1025,
        bytes(20_000),
    ]
    assert isinstance(raised.exception(DEADLINE_SECONDS), ZeroDivisionError)
    first, second, cancelled = client.attach("waiting")
    assert [first.result(DEADLINE_SECONDS), second.result(DEADLINE_SECONDS)] == [2, 3]
    eventually(cancelled.cancelled, "the cancelled task stays so")


@pytest.mark.parametrize("version", sorted(path.name for path in OPTIONS.iterdir()))
def test_tasks_keep_the_options_that_their_client_has_forgotten(cluster, version):
    shutil.copytree(OPTIONS / version, cluster.directory / "state").chmod(0o700)
    up(cluster, "--swift", str(RELEASE / "TestFunctions"), "--results-expiry", "never")
    assert [each.result(DEADLINE_SECONDS) for each in cluster.client().attach("requests")] == [1, 2, 3]
    ended = cluster.listing("tasks", "--state", "ended")["tasks"]
    assert {"one", "two", "three"} <= {each["name"] for each in ended}


@pytest.mark.parametrize("version", sorted(path.name for path in ACTORS.iterdir()))
def test_an_actor_of_each_version_restarts_from_its_checkpoint(cluster, version):
    shutil.copytree(ACTORS / version, cluster.directory / "state").chmod(0o700)
    up(cluster, "--swift", str(RELEASE / "TestFunctions"), "--results-expiry", "never")
    counter = cluster.client().get_actor("counter").options(idempotent=True)
    assert counter.get().result(DEADLINE_SECONDS) == 7


@pytest.mark.parametrize("version", sorted(path.name for path in SERVICES.iterdir()))
def test_the_entries_of_services_of_each_version_are_read(cluster: Cluster, version: str) -> None:
    shutil.copytree(SERVICES / version, cluster.directory / "state").chmod(0o700)
    up(cluster, "--swift", str(RELEASE / "TestFunctions"), "--results-expiry", "never")
    client = cluster.client()
    for prefix in PREFIXES:
        jobs, served = client.queue(f"{prefix}-jobs"), client.queue(f"{prefix}-served")
        status = jobs.status()
        assert (status.ready, status.delayed, status.held, status.max_deliveries) == (2, 1, 1, 3)
        assert [(each.value, each.deliveries) for each in jobs.peek()] == [
            (("pickled", 1), 1),
            ("returned", 2),
            ("later", 1),
        ]
        assert [(each.value, each.reason) for each in jobs.dead_letters.peek()] == [
            ("rejected", "no such order")
        ]
        assert served.dead_letters.get(DEADLINE_SECONDS).value == "no number"
        assert (served.status().ready, served.status().held) == (0, 0)
        assert client.topic(f"{prefix}-prices").publish(1).result(DEADLINE_SECONDS) == 1
        assert client.event(f"{prefix}-go").is_set()
        assert client.counter(f"{prefix}-hits").get() == 7
        client.lock(f"{prefix}-free").acquire(timeout=0).release()
        with pytest.raises(TimeoutError):
            client.lock(f"{prefix}-ledger").acquire(timeout=0)
    schedules = [(each.name, each.cron, each.timezone) for each in client.schedules()]
    assert schedules == [(f"{prefix}-yearly", "0 3 1 1 *", "Europe/Berlin") for prefix in sorted(PREFIXES)]
