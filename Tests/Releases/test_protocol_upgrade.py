"""An upgrade across a new protocol number: drain the workers, stop the scheduler, and start today's.

`fill_steps` in write_state.py has done the first two with the release.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster
from stored_kit import BATCHES, PYTHON, STORED, SWIFT_FUNCTIONS, open_shop, restored, temporary_cluster, title

import isthmus


def restart(cluster: Cluster) -> None:
    """Drain and stop the cluster, and start a scheduler on the same state."""
    arguments = cluster.processes["scheduler"].args[1:]
    for name in ("worker", "scheduler"):
        cluster.processes[name].terminate()
        assert cluster.processes[name].wait(DEADLINE_SECONDS) == 0
    cluster.start("scheduler", *arguments)
    cluster.ready("scheduler")


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", sorted(STORED.glob(f"*/{PYTHON}/steps")), ids=title)
def test_jobs_queues_and_schedules_outlive_the_upgrade(state: Path, store: str, tmp_path: Path) -> None:
    shop = open_shop(tmp_path)
    with temporary_cluster() as cluster, restored(cluster, state, store):
        cluster.prefix = "env", "-C", str(shop)
        cluster.environment["PYTHONPATH"] = str(shop)
        cluster.worker(*SWIFT_FUNCTIONS, "--drain-timeout", "1ms", slots=4)
        with cluster.client() as client:
            ids = {status.key: status.id for status in client.jobs()}
            assert client.job(ids["in-the-log.swift.between"]).result(DEADLINE_SECONDS) == "[1, 1, 1]"
            (schedule,) = client.schedules()
            assert (schedule.name, schedule.cron, schedule.timezone) == (
                "yearly",
                "0 3 1 1 *",
                "Europe/Berlin",
            )
            client.get_schedule("yearly").run_now()
            assert client.queue("ticks").get(DEADLINE_SECONDS).value == "tick"
            client.queue("orders").put("today").result(DEADLINE_SECONDS)
            ids["today"] = client.enqueue(isthmus.swift("add1"), 1, key="today", delay=86_400).id

        # The state now has entries of both releases.
        restart(cluster)
        cluster.worker(*SWIFT_FUNCTIONS, "--drain-timeout", "1ms", slots=4)
        with cluster.client() as client:
            assert {status.key: status.id for status in client.jobs()} == ids
            assert [schedule.name for schedule in client.schedules()] == ["yearly"]
            orders = [f"{edition} {number}" for edition in BATCHES for number in range(2)] + ["today"]
            messages = [client.queue("orders").get(DEADLINE_SECONDS) for _ in orders]
            assert [message.value for message in messages] == orders
            new, old = client.job(ids["today"]), client.job(ids["in-the-snapshot.script.asleep"])
            assert (new.run_now(), old.run_now()) == (True, True)
            assert new.result(DEADLINE_SECONDS) == 2
            assert old.result(DEADLINE_SECONDS).startswith("7 by EXPRESS")
