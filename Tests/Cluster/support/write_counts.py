"""Writes the journal `stored/counts/VERSION`, with a dropped result and a revoked key.

Run `PYTHONPATH=Tests unshare -ru sh -c 'hostname host; python Tests/Cluster/support/write_counts.py 1'`.
"""

import os
import shutil
import subprocess
import sys

from kit.cluster import BINARY, DEADLINE_SECONDS, STORED, eventually, temporary_cluster
from kit.ports import free_port

import isthmus


def listening(keys):
    return ("--listen", f"tcp://127.0.0.1:{free_port()}", "--keys", str(keys))


def drop_a_result_and_revoke_a_key(cluster, state):
    """Returns the line of `authorized` that has been revoked."""
    keys = cluster.make_keys()
    subprocess.run([BINARY, "keys", "--directory", keys, "--add", "guest"], check=True, capture_output=True)
    revoked = (keys / "authorized").read_text().splitlines()[-1]
    cluster.scheduler("--state", str(state), "--results-sessions", "2", *listening(keys))
    cluster.worker()
    client = cluster.client()
    for word in ("first", "second", "third"):
        with client.detached("night") as batch:
            # A command, because a Python task would need the version of Python that has written it.
            batch.submit(isthmus.command("echo"), word).result(DEADLINE_SECONDS)
        eventually(lambda: not client.batches()[0].connected, "the client has left")
    subprocess.run(
        [BINARY, "keys", "--directory", keys, "--revoke", "guest"], check=True, capture_output=True
    )
    # Nothing confirms that these changes are stored, but a later task is stored after them.
    client.submit(isthmus.command("true")).result(DEADLINE_SECONDS)
    client.shutdown()
    cluster.kill("scheduler")
    cluster.kill("worker")
    shutil.rmtree(keys)
    return revoked


if __name__ == "__main__":
    folder = STORED / "counts" / sys.argv[1]
    folder.mkdir(parents=True, mode=0o700)
    os.environ.update(LOGNAME="user", USER="user")
    # The journal names the program, and should not have a path of this machine.
    __file__ = "write_counts.py"
    with temporary_cluster() as made:
        (folder / "revoked").write_text(drop_a_result_and_revoke_a_key(made, folder) + "\n")
    (folder / "pid").unlink(missing_ok=True)
    # The zeros with which the journal prepares its next records.
    segment = folder / "segment-1"
    os.truncate(segment, len(segment.read_bytes().rstrip(b"\0")) + 64)
