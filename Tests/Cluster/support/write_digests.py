"""Writes the journal `stored/digests/VERSION`, with the digests of a constant and of a random value.

Run `PYTHONPATH=Tests unshare -ru sh -c 'hostname host; python Tests/Cluster/support/write_digests.py 1'`.
"""

import os
import subprocess
import sys

from kit.cluster import STORED, eventually, temporary_cluster

DIGESTS = STORED / "digests"
SIZE = 2 << 20

#: It has commands, because a Python task would need the version of Python that has written it.
VANISHING = f"""
import concurrent.futures, os, sys, isthmus
client = isthmus.Client(sys.argv[1], lease=3)
head = isthmus.command("head", "-c", "{SIZE}")
futures = [client.submit(head, source) for source in ("/dev/zero", "/dev/urandom")]
concurrent.futures.wait(futures)
os._exit(0)
"""

if __name__ == "__main__":
    folder = DIGESTS / sys.argv[1]
    folder.mkdir(parents=True, mode=0o700)
    os.environ.update(LOGNAME="user", USER="user")
    # The journal names the program, and should not have a path of this machine.
    __file__ = "write_digests.py"
    with temporary_cluster() as cluster:
        scheduler = cluster.scheduler("--state", str(folder))
        cluster.worker()
        subprocess.run([sys.executable, "-c", VANISHING, cluster.address], check=True)
        with cluster.client() as client:
            eventually(client.batches, "the session becomes a batch")
        cluster.kill("worker")
        cluster.wait_until_gone("worker")
        scheduler.terminate()
        scheduler.wait()
    (folder / "pid").unlink(missing_ok=True)
