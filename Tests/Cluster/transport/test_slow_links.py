"""A message that takes longer than every lease still arrives."""

from __future__ import annotations

import contextlib
import os
import time

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.ports import free_port
from kit.proxy import Proxy

import isthmus


class Trickle(Proxy):
    """Forwards small portions, as a slow link does. At a rate of 0, it is silent."""

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source, sink:
            while data := source.recv(4_096):
                if rate := self.bytes_per_second:
                    sink.sendall(data)
                    self.forwarded += len(data)
                    time.sleep(len(data) / rate)


@pytest.mark.timing
def test_a_piece_takes_longer_than_the_leases(redis: str, cluster: Cluster) -> None:
    keys, port, size = cluster.make_keys(), free_port(), 250_000
    cluster.scheduler(
        "--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys), "--state", redis, "--worker-lease", "3"
    )
    with contextlib.closing(Trickle(port, 70_000)) as link:
        address = f"tcp://127.0.0.1:{link.port}"
        cluster.worker("--keys", str(keys / "worker.key"), address=address, slots=2)
        near = cluster.client().options(idempotent=False)
        with isthmus.Client(address, keys=keys / "client.key") as far:
            made = far.options(idempotent=False).submit(os.urandom, size)
            far.flush(DEADLINE_SECONDS)
            assert near.submit(len, os.urandom(size)).result(DEADLINE_SECONDS) == size
            assert len(made.result(DEADLINE_SECONDS)) == size
        assert link.forwarded < 3.3 * size, "nothing was sent twice"

        # Half of a message keeps nobody alive.
        enough, cut_off = link.forwarded + 20_000, near.submit(os.urandom, size)
        eventually(lambda: link.forwarded > enough, "the value is on its way")
        link.bytes_per_second = 0
        assert isinstance(cut_off.exception(DEADLINE_SECONDS), isthmus.TaskLost)
        cluster.kill("worker")


@pytest.mark.long
@pytest.mark.timing
def test_a_slow_link_to_the_state_store(redis: str, cluster: Cluster) -> None:
    with contextlib.closing(Trickle(int(redis.rpartition(":")[2]), 125_000)) as link:
        state = ("--state", f"redis://127.0.0.1:{link.port}")
        cluster.scheduler(*state)
        client = cluster.client()
        future = client.submit(len, os.urandom(1_000_000))
        client.flush(DEADLINE_SECONDS)
        cluster.kill("scheduler")
        cluster.scheduler(*state)
        cluster.worker()
        assert future.result(DEADLINE_SECONDS) == 1_000_000
        client.shutdown()


@pytest.mark.long
def test_one_frame_takes_longer_than_several_pings(cluster: Cluster) -> None:
    keys, port, value = cluster.make_keys(), free_port(), os.urandom(3_000_000)
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
    with (
        contextlib.closing(Trickle(port, 125_000)) as link,
        isthmus.Client(f"tcp://127.0.0.1:{link.port}", keys=keys / "client.key") as far,
    ):
        far.queue("large").put(value).result(DEADLINE_SECONDS)
    assert cluster.client().queue("large").get(DEADLINE_SECONDS).value == value
