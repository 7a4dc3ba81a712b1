"""Today's product goes on with the jobs that stored_steps.py has left between steps, asleep or failed.

The jobs run in a new folder, so the file that a job writes there lists only what has run since.
"""

from __future__ import annotations

import json
import sys
from datetime import datetime, timezone
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS
from kit.servers import Server, deploy, machine, runtime_folder
from stored_kit import (
    BATCHES,
    PYTHON,
    STORED,
    SWIFT_FUNCTIONS,
    open_shop,
    private_copy,
    restored,
    temporary_cluster,
    title,
)

import isthmus

STATES = sorted(STORED.glob(f"*/{PYTHON}/steps"))
#: The Python jobs that go on by themselves, and those that wait for ninety years.
DUE = ["between", "in a step", "overslept", "oversnoozed"]
WAITING = ["asleep", "snoozed", "snoozed step", "coroutine", "inventory"]
SWIFT = ["between", "in a step", "asleep", "unordered", "snoozed", "failed"]
INVENTORY = [5, 4, 4, 5, 10, 6, 1, 1, 2, 1, 1, "2 items", None, [], 7, 3, 1, b"sent"]


def python_prefixes(editions):
    return [f"{edition}.{origin}" for edition in editions for origin in ("script", "module")]


def jobs_by_key(client):
    return {status.key: client.job(status.id) for status in client.jobs()}


def notes(shop, key):
    return (shop / key).read_text().splitlines() if (shop / key).exists() else []


def check_as_stored(client, editions):
    """No worker has run anything yet."""
    jobs = jobs_by_key(client)
    keys = {f"{prefix}.{way}" for prefix in python_prefixes(editions) for way in (*DUE, *WAITING, "failed")}
    keys |= {f"{edition}.module.census" for edition in editions}
    assert jobs.keys() == keys | {f"{edition}.swift.{way}" for edition in editions for way in SWIFT}
    (message,) = client.queue("reports").peek()
    for status, steps in message.value:
        key = status["key"]
        today = vars(jobs[key].status())
        names = status if status["ended"] else ("id", "function", "enqueued", "ended", "snoozes")
        assert {name: today[name] for name in names} == {name: status[name] for name in names}, key
        if status["state"] == "scheduled" and status["due"].year > datetime.now().year:
            assert (today["state"], today["due"]) == ("scheduled", status["due"]), key
        for step, step_today in zip(steps, map(vars, jobs[key].details().steps), strict=True):
            names = step if step["ended"] else ("name", "id", "function", "started")
            assert {name: step_today[name] for name in names} == {name: step[name] for name in names}, key


def check_order(job, shop):
    """The receipt has the id of the step that has charged."""
    key, charge = job.status().key, job.details().steps[0]
    assert job.result(DEADLINE_SECONDS) == f"7 by EXPRESS, paid with {charge.id}", key
    assert notes(shop, key) == ["ship"], key


def check_python(client, jobs, prefix, shop):
    for way in DUE:
        check_order(jobs[f"{prefix}.{way}"], shop)

    failed = jobs[f"{prefix}.failed"]
    assert failed.status().error.endswith("DepotClosed: the depot is closed")
    with pytest.raises(ConnectionError, match="the depot is closed") as raised:
        failed.result(DEADLINE_SECONDS)
    assert type(raised.value).__name__ == "DepotClosed"
    assert failed.retry()
    check_order(failed, shop)

    # The workers have had time for these by now.
    for way in WAITING:
        job = jobs[f"{prefix}.{way}"]
        assert (job.status().ended, notes(shop, f"{prefix}.{way}")) == (None, []), way
        assert (client.job(job.details().steps[-1].id) if way == "snoozed step" else job).run_now(), way
    for way in ("asleep", "snoozed", "snoozed step", "coroutine"):
        check_order(jobs[f"{prefix}.{way}"], shop)
    assert jobs[f"{prefix}.inventory"].result(DEADLINE_SECONDS) == INVENTORY
    assert notes(shop, f"{prefix}.inventory") == []


def check_swift(client, jobs, prefix, shop):
    failed = jobs[f"{prefix}.failed"]
    with pytest.raises(isthmus.RemoteError, match="no second"):
        failed.result(DEADLINE_SECONDS)
    assert failed.retry()
    client.event(f"{prefix}.in a step").set()
    for way in ("asleep", "unordered", "snoozed"):
        # These wait for at most a day. After that, they have to wake by themselves.
        if jobs[f"{prefix}.{way}"].status().due > datetime.now(timezone.utc):
            jobs[f"{prefix}.{way}"].run_now()
    ends = {
        "between": ("[1, 1, 1]", ["ship"]),
        "in a step": ("true", []),
        "asleep": ("[1, 1, 1]", ["ship"]),
        "unordered": ("3", []),
        "snoozed": (1, []),
        "failed": (failed.details().steps[0].id, ["second"]),
    }
    for way, (value, steps) in ends.items():
        assert jobs[f"{prefix}.{way}"].result(DEADLINE_SECONDS) == value, way
        # The job notes its own runs too.
        assert [line for line in notes(shop, f"{prefix}.{way}") if line != "job"] == steps, way
    assert client.counter(f"{prefix}.snoozed").get() == 2


def check_ends(client, editions, shop):
    jobs, prefixes = jobs_by_key(client), python_prefixes(editions)
    for edition in editions:
        check_swift(client, jobs, f"{edition}.swift", shop)
    for prefix in prefixes:
        check_python(client, jobs, prefix, shop)
    # Each order has counted its parcel once, with a handle from the stored arguments.
    assert client.counter("parcels").get() == 9 * len(prefixes)
    for key in (f"{edition}.module.census" for edition in editions):
        assert jobs[key].run_now()
        assert (jobs[key].result(DEADLINE_SECONDS), notes(shop, key)) == (2, [])


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """The working directory of the workers, from which they and this process import the module."""
    folder = open_shop(tmp_path)
    monkeypatch.chdir(folder)
    monkeypatch.syspath_prepend(folder)
    return folder


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", STATES, ids=title)
def test_the_jobs_of_a_cluster_go_on_at_their_steps(state: Path, store: str, shop: Path) -> None:
    with temporary_cluster() as cluster, restored(cluster, state, store), cluster.client() as client:
        check_as_stored(client, BATCHES)
        cluster.environment["PYTHONPATH"] = str(shop)
        cluster.worker(*SWIFT_FUNCTIONS, slots=4)
        check_ends(client, BATCHES, shop)


@pytest.mark.parametrize("state", STATES, ids=title)
def test_the_jobs_of_a_state_folder_go_on_at_their_steps(state: Path, shop: Path) -> None:
    folder = private_copy(state / "folder", shop / "state")
    with isthmus.Client(state=folder, slots=0, shutdown_grace=0) as client:
        check_as_stored(client, ["folder"])
    with isthmus.Client(state=folder, slots=4, swift=SWIFT_FUNCTIONS[1]) as client:
        check_ends(client, ["folder"], shop)


@pytest.mark.parametrize("stored", sorted(STORED.glob("*/server")), ids=title)
def test_a_swift_program_goes_on_with_its_state_folder(stored: Path, tmp_path: Path) -> None:
    ids = json.loads((stored / "jobs.json").read_text())
    private_copy(stored / "folder", tmp_path / "state")
    with runtime_folder() as runtime:
        variables = machine(tmp_path, sys.executable) | runtime | {"STATE": "state"}
        with Server(deploy(tmp_path / "deployment"), tmp_path, variables) as server:
            assert server.ask(f"result {ids['swift']}") == "ok False"
            sleeper = f"python __import__('isthmus').get_client().job({ids['asleep']!r})"
            assert server.ask(f"{sleeper}.status().state") == "ok scheduled"
            assert server.ask(f"{sleeper}.run_now()") == "ok True"
            assert server.ask(f"result {ids['asleep']}") == "ok [0, None]"
    assert not (tmp_path / "charged").exists()
