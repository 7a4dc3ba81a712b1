"""A cached call keeps its slot, and with it the state of its executor, unless it waits for an equal call."""

from __future__ import annotations

import contextlib
import os
import time

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, children_of
from kit.ports import free_port
from kit.proxy import Proxy

import isthmus
from isthmus._base import limits


class Distant(Proxy):
    """Each answer to a task takes longer than it waits before it lends its slot.

    The worker, which has connected earlier, learns of a lent slot at once, and so before the task ends.
    """

    latency = 0.0

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source, sink:
            latency = self.latency if source.getpeername()[1] == self.target_port else 0
            while data := source.recv(65_536):
                # The latency of the link, not a wait: a longer one would change no result.
                time.sleep(latency)
                sink.sendall(data)


@pytest.mark.parametrize("kind", ["python", "asyncio", "swift"])
def test_a_distant_scheduler_costs_no_further_process(cluster, kind):
    def plain(_):
        return os.getpid()

    async def awaited(_):
        return os.getpid()

    function = {"python": plain, "asyncio": awaited, "swift": isthmus.swift("draw")}[kind]
    keys, port = cluster.make_keys(), free_port()
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
    with contextlib.closing(Distant(port)) as link:
        flags = "--keys", str(keys / "worker.key"), "--swift", str(RELEASE / "TestFunctions")
        worker = cluster.worker(*flags, address=f"tcp://127.0.0.1:{link.port}", slots=1)
        link.latency = 2 * limits.CONFIRM_SECONDS
        view = cluster.client().options(mode="asyncio" if kind == "asyncio" else None)
        view.submit(function, {}).result(DEADLINE_SECONDS)
        before = set(children_of(worker.pid))
        for number in range(2):
            future = view.options(cache=True).submit(function, {"n": number})
            future.result(DEADLINE_SECONDS)
            assert future.outcome.detail == ""
        assert set(children_of(worker.pid)) == before
        cluster.kill("worker")
