"""Writes the journal `stored/actors/VERSION`, which every later release must open.

Run `PYTHONPATH=Tests python Tests/Cluster/support/write_actors.py VERSION`.
"""

from __future__ import annotations

import os
import platform
import sys
import tempfile
from pathlib import Path
from unittest import mock

from kit.cluster import RELEASE, STORED, Cluster

import isthmus

ACTORS = STORED / "actors"


def main():
    state = ACTORS / sys.argv[1]
    state.mkdir(parents=True, mode=0o700)
    with (
        tempfile.TemporaryDirectory() as folder,
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
    ):
        cluster = Cluster(Path(folder))
        try:
            cluster.scheduler("--state", str(state))
            cluster.worker("--swift", str(RELEASE / "TestFunctions"))
            client = cluster.client()
            # In Swift, because a Python actor would need the version of Python that has written it.
            counter = client.actor(isthmus.swift("SavedCounter"), name="counter", detached=True, restarts=1)
            assert counter.add(7).result() == 7
            client.shutdown()
            cluster.kill("scheduler")
        finally:
            cluster.stop_everything()
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
