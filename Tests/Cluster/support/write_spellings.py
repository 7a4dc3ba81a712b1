"""Writes the journal `stored/spellings/1`, in which two Unicode spellings are one name.

Run `PYTHONPATH=Tests unshare -ru sh -c 'hostname host; python Tests/Cluster/support/write_spellings.py'`,
with the `ISTHMUS_BINARY` of a build whose entries of services have the version 1.
"""

import os

from kit.cluster import STORED, temporary_cluster

import isthmus

SPELLINGS = STORED / "spellings" / "1"
COMPOSED = "caf\u00e9"
DECOMPOSED = "cafe\u0301"


def mix_spellings(client):
    client.queue(COMPOSED).put("rejected").result()
    client.queue(DECOMPOSED).put_many(["kept", "kept too"]).result()
    client.queue(DECOMPOSED).get().nack(dead=True, reason="no such order").result()
    client.queue(DECOMPOSED).dead_letters.get().ack().result()
    client.schedule(COMPOSED, "@yearly", isthmus.command("true"))
    client.schedule(DECOMPOSED, "@yearly", isthmus.command("true")).remove()
    client.counter(COMPOSED).add(1)
    client.counter(DECOMPOSED).add(1)


if __name__ == "__main__":
    SPELLINGS.mkdir(parents=True, mode=0o700)
    os.environ.update(LOGNAME="user", USER="user")
    # The journal names the program, and should not have a path of this machine.
    __file__ = "write_spellings.py"
    with temporary_cluster() as cluster:
        scheduler = cluster.scheduler("--state", str(SPELLINGS))
        with cluster.client() as own:
            mix_spellings(own)
        scheduler.terminate()
        scheduler.wait()
    (SPELLINGS / "pid").unlink(missing_ok=True)
