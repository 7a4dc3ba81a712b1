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


class Distant(Proxy):
    """Each answer takes longer than a task waits before it lends its slot."""

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source, sink:
            while data := source.recv(65_536):
                # The latency of the link, not a wait: a longer one would change no result.
                time.sleep(0.005)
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
        view = cluster.client().options(mode="asyncio" if kind == "asyncio" else None)
        view.submit(function, {}).result(DEADLINE_SECONDS)
        before = set(children_of(worker.pid))
        for number in range(3):
            future = view.options(cache=True).submit(function, {"n": number})
            future.result(DEADLINE_SECONDS)
            assert future.outcome.detail == ""
        assert set(children_of(worker.pid)) == before
        cluster.kill("worker")
