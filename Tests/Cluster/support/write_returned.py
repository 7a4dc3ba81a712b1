"""Writes the journal `stored/returned/VERSION`, which every later release must open.

Run `PYTHONPATH=Tests unshare -ru sh -c 'hostname host; python Tests/Cluster/support/write_returned.py 1'`.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading

from kit.cluster import DEADLINE_SECONDS, STORED, eventually, temporary_cluster
from kit.ports import free_port
from kit.proxy import Proxy

import isthmus


class Pausable(Proxy):
    pause = threading.Lock()

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source, sink:
            while data := source.recv(65_536):
                with self.pause:
                    sink.sendall(data)


def hand_over_a_returned_task(cluster, state):
    keys, port = cluster.make_keys(), free_port()
    listening = ("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
    scheduler = cluster.scheduler("--state", str(state), "--worker-lease", "60", *listening)
    with contextlib.closing(Pausable(port)) as link:
        worker = cluster.worker("--keys", str(keys / "worker.key"), address=f"tcp://127.0.0.1:{link.port}")
        with cluster.client() as client, link.pause:
            with client.detached("night") as batch:
                # A command, because a Python task would need the version of Python that has written it.
                batch.options(idempotent=False).submit(isthmus.command("echo"), "once")
            assert cluster.listing("status")["tasks"]["ready"] == 0
            worker.terminate()
            eventually(lambda: "drain" in cluster.log("worker"), "the worker takes no more tasks")
        assert worker.wait(DEADLINE_SECONDS) == 0
        eventually(lambda: cluster.listing("status")["tasks"]["ready"] == 1, "the task is returned")
    scheduler.terminate()
    assert scheduler.wait(DEADLINE_SECONDS) == 0


if __name__ == "__main__":
    folder = STORED / "returned" / sys.argv[1]
    folder.mkdir(parents=True, mode=0o700)
    os.environ.update(LOGNAME="user", USER="user")
    with temporary_cluster() as made:
        hand_over_a_returned_task(made, folder)
    (folder / "pid").unlink(missing_ok=True)
