"""Writes the journal `stored/job-tasks/VERSION`, which every later release must open.

Run `PYTHONPATH=Tests unshare -ru sh -c 'hostname host; python Tests/Cluster/support/write_job_tasks.py 1'`.
"""

from __future__ import annotations

import os
import sys

from kit.cluster import RELEASE, STORED, temporary_cluster

import isthmus


def main():
    state = STORED / "job-tasks" / sys.argv[1]
    state.mkdir(parents=True, mode=0o700)
    os.environ.update(LOGNAME="user", USER="user")
    with temporary_cluster() as cluster:
        cluster.scheduler("--state", str(state))
        cluster.worker("--swift", str(RELEASE / "TestFunctions"))
        # In Swift, because a Python task would need the version of Python that has written it.
        with cluster.client() as client, client.detached("night") as batch:
            batch.submit(isthmus.swift("submitRelays"), 3).result()
        cluster.kill("scheduler")
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
