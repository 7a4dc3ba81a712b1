"""A client that was created before a fork, as under `gunicorn --preload`, connects anew in each child."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster
from kit.ports import free_port

PROGRAM = """
import asyncio, os, sys, threading, time, warnings
warnings.simplefilter("ignore")
import isthmus

# Otherwise a failure would wait for the pending task.
sys.excepthook = lambda *error: (sys.__excepthook__(*error), os._exit(1))

def set_up():
    global ready
    ready = "ready"

def wait(path):
    while not os.path.exists(path):
        time.sleep(0.01)
    return "waited"

def double(n):
    return 2 * n

def child(work):
    pid = os.fork()
    if pid == 0:
        work()
        sys.exit()
    assert os.waitpid(pid, 0)[1] == 0

def raises(kind, call):
    try:
        call()
    except kind:
        return True

address, gate, keys = sys.argv[1], sys.argv[2], sys.argv[3] or None
client = isthmus.Client(address, keys=keys, initializer=set_up)
raw = client.options(result="raw")
batch = client.detached("jobs")
closed = isthmus.Client(address, keys=keys)
closed.shutdown()
large = bytes(2 << 20)
assert client.submit(len, large).result() == len(large)
pending = client.submit(wait, gate)

async def awaited():
    return await (await client.submit_async(double, 1))

def first_use(use, expected):
    def work():
        assert client.is_open
        assert use() == expected
    child(work)

first_use(lambda: client.submit(lambda: ready).result(), "ready")
first_use(lambda: client.submit(len, large).result(), len(large))
first_use(lambda: raw.submit(bytes, 1).result(), b"\\0")
first_use(lambda: raw.submit(str, 1).exception() is None, False)
first_use(lambda: client.options(timeout=60).submit(double, 1).result(), 2)
first_use(lambda: client.submit(isthmus.task(retries=1)(double), 1).result(), 2)
first_use(lambda: list(client.map(double, [1, 2])), [2, 4])
first_use(lambda: client.put(3).result(), 3)
first_use(lambda: client.get({"a": (double, 1)}, "a"), 2)
first_use(lambda: client.compute(isthmus.task(double).delayed(1)).result(), 2)
first_use(lambda: asyncio.run(awaited()), 2)
first_use(lambda: [one.name for one in client.batches()], ["jobs"])

def threads():
    futures, barrier = [], threading.Barrier(4)
    def submit():
        barrier.wait()
        futures.append(client.submit(double, 1))
    started = [threading.Thread(target=submit) for _ in range(4)]
    [thread.start() for thread in started]
    [thread.join() for thread in started]
    # Futures of different sessions could not be arguments of one task.
    assert client.submit(sum, futures).result() == 8
child(threads)

def leaves_the_parent_alone():
    assert raises(isthmus.ForkedClientError, pending.result)
    assert raises(isthmus.ForkedClientError, lambda: closed.submit(double, 1))
    assert raises(TypeError, client.submit(double, pending).result)
    pending.cancel()
    client.cancel_all(running=True)
    client.shutdown(cancel_futures=True)
    batch.shutdown()
    assert raises(isthmus.ForkedClientError, lambda: batch.submit(double, 1))
child(leaves_the_parent_alone)

child(lambda: batch.submit(double, 1))
child(lambda: child(lambda: batch.submit(double, 2)))
batch.submit(double, 3)
batch.flush()
open(gate, "w").close()
print(pending.result(), sorted(future.result() for future in client.attach("jobs")))
"""


@pytest.mark.parametrize("scheme", ["ipc", "tcp"])
@pytest.mark.long_cases("tcp")
def test_children_get_sessions_of_their_own(cluster: Cluster, tmp_path: Path, scheme: str) -> None:
    keys, listening = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", listening, "--keys", str(keys))
    cluster.worker(slots=2)
    address, key = (listening, keys / "client.key") if scheme == "tcp" else (cluster.address, "")
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, address, tmp_path / "gate", key],
        capture_output=True, text=True, check=False, timeout=2 * DEADLINE_SECONDS,
    )  # fmt: skip
    assert done.stdout == "waited [2, 4, 6]\n", done.stderr
