"""Writes the journal of this release to `stored/journals/VERSION`.

Run `PYTHONPATH=Tests python Tests/Cluster/support/write_journal.py`.

test_upgrade.py knows its content. It begins with a snapshot. The waiting tasks are Swift functions, because a
pickle would need a worker with the Python version that wrote it.
"""

from __future__ import annotations

import operator
import os
import platform
import tempfile
from pathlib import Path
from unittest import mock

from kit.cluster import STORED, Cluster, eventually

import isthmus

JOURNALS = STORED / "journals"


def fill(cluster: Cluster, state: Path) -> None:
    arguments = ("--state", str(state), "--unservable-grace", "never")
    cluster.scheduler(*arguments)
    cluster.worker()
    client = cluster.client()
    with client.detached("finished") as batch:
        first = batch.submit(pow, 2, 10)
        batch.submit(operator.add, first, 1)
        batch.submit(divmod, 1, 0)
        batch.options(idempotent=False, priority=1).submit(bytes, 20_000)
    eventually(lambda: not client.batches()[0].unfinished, "the tasks have ended")
    while "snapshot taken" not in cluster.log("scheduler"):
        client.submit(len, bytes(10_000)).result()
    with client.detached("dropped") as batch:
        batch.submit(abs, -1).result()
    eventually(lambda: not any(each.connected for each in client.batches()), "its client has left")
    # The journal has two epochs.
    cluster.kill("scheduler")
    cluster.scheduler(*arguments)
    with client.detached("waiting") as batch:
        add = isthmus.swift("add1")
        batch.options(retries=1).submit(add, batch.submit(add, 1))
        batch.submit(add, 5).cancel()
    client.forget("dropped")
    client.shutdown()
    # A reader of the journal would wait for this worker's return.
    eventually(cluster.nodes, "the worker is back")
    cluster.processes["worker"].terminate()
    eventually(lambda: not cluster.nodes(), "the worker has left")


def main() -> None:
    state = JOURNALS / isthmus.__version__
    state.mkdir(parents=True, mode=0o700)
    with (
        tempfile.TemporaryDirectory() as folder,
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
    ):
        cluster = Cluster(Path(folder))
        try:
            fill(cluster, state)
        finally:
            cluster.stop_everything()
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
