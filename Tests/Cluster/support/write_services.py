"""Writes a journal with the entries of all services.

Run `PYTHONPATH=Tests python Tests/Cluster/support/write_services.py VERSION`.

VERSION is that of `ServiceEntry`. test_upgrade.py knows the content. It is written twice under different
names, once before a snapshot and once after it, because the two have different kinds of changes.
"""

from __future__ import annotations

import os
import platform
import sys
import tempfile
from pathlib import Path
from unittest import mock

from kit.cluster import STORED, Cluster, eventually

import isthmus

SERVICES = STORED / "services"
PREFIXES = ("snapshot", "log")
CENTURY = 99 * 365 * 86_400


def use_services(client, prefix):
    """Returns what has to stay held."""
    jobs = client.queue(f"{prefix}-jobs", max_deliveries=3)
    jobs.put_many(["acknowledged", "rejected", "held", "returned"])
    jobs.get().ack()
    jobs.get().nack(dead=True, reason="no such order")
    held = jobs.get()
    jobs.get().nack()
    jobs.put("later", delay=CENTURY)
    jobs.put(("pickled", 1), priority=5)

    # No worker is there, so its tasks wait.
    served = client.queue(f"{prefix}-served")
    served.serve(isthmus.swift("add1"), concurrency=1)
    served.put_many([1, "no number"])
    eventually(lambda: served.status().held, "a task has the first message")

    client.schedule(f"{prefix}-yearly", "0 3 1 1 *", isthmus.swift("add1"), 1, timezone="Europe/Berlin")
    subscription = client.topic(f"{prefix}-prices").subscribe()
    client.topic(f"{prefix}-prices").publish(101.5)
    client.lock(f"{prefix}-free").acquire().release()
    client.event(f"{prefix}-go").set()
    client.counter(f"{prefix}-hits").add(7)
    return held, subscription, client.lock(f"{prefix}-ledger").acquire()


def main():
    state = SERVICES / sys.argv[1]
    state.mkdir(parents=True, mode=0o700)
    with (
        tempfile.TemporaryDirectory() as folder,
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
    ):
        cluster = Cluster(Path(folder))
        try:
            cluster.scheduler("--state", str(state), "--unservable-grace", "never")
            client = cluster.client()
            kept = [use_services(client, PREFIXES[0])]
            while "snapshot taken" not in cluster.log("scheduler"):
                client.queue("filler").put(bytes(10_000))
                client.queue("filler").purge()
            eventually(lambda: (state / "segment-2").exists(), "the snapshot is stored")
            kept.append(use_services(client, PREFIXES[1]))
            cluster.kill("scheduler")
        finally:
            cluster.stop_everything()
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
