"""The autoscalers of Dask and Ray follow the demand of hosted workers."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import distributed
import pytest
from kit.cluster import ROOT, eventually
from kit.needs import require

from isthmus import Client


class PeakOfTasks(distributed.SchedulerPlugin):
    """Counts after each change. An adaptive cluster only samples, and sees a short excess by chance."""

    def __init__(self):
        self.unfinished, self.peak = set(), 0

    def transition(self, key, start, finish, *_, **__):
        if finish in {"queued", "no-worker", "processing"}:
            self.unfinished.add(key)
        else:
            self.unfinished.discard(key)
        self.peak = max(self.peak, len(self.unfinished))


@pytest.mark.parametrize(
    ("threads", "slots", "workers"),
    [(1, 1, 3), pytest.param(3, 2, 3, marks=pytest.mark.long), pytest.param(2, 1, 2, marks=pytest.mark.long)],
)
@pytest.mark.filterwarnings("ignore:Couldn't detect a suitable IP address")
def test_an_adaptive_dask_grows_from_zero_and_shrinks_around_a_node(threads, slots, workers):
    with distributed.LocalCluster(
        n_workers=0, threads_per_worker=threads, processes=False, protocol="tcp://", host="127.0.0.1",
        dashboard_address="127.0.0.1:0", scheduler_kwargs={"dashboard": False}, memory_limit=0,
        worker_dashboard_address="127.0.0.1:0",
    ) as dask:  # fmt: skip
        dask.scheduler.add_plugin(tasks := PeakOfTasks())
        adaptive = dask.adapt(minimum=0, maximum=8, interval="200ms")
        with Client(
            on=f"dask://{dask.scheduler_address}?cooldown=1s", autoscale=(0, 3), slots=slots
        ) as client:
            assert len(set(client.gang(lambda _: os.getppid(), size=3 * slots))) == 3
            with client.actor(list) as actor:
                actor.append(1).result(60)
                eventually(lambda: len(dask.scheduler.workers) == 1, "Dask retires the other workers")
                assert actor.pop().result(60) == 1
            eventually(lambda: not dask.scheduler.workers, "Dask retires the last worker")
        assert tasks.peak <= workers * threads
        assert max(step.get("n", 0) for _, step in adaptive.log) == workers


@pytest.mark.long
@pytest.mark.starts_ray
def test_the_autoscaler_of_ray_orders_machines_for_waiting_nodes(tmp_path):
    require("namespaces", "iproute2")
    alone = ["unshare", "-rn", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]
    program = Path(__file__).with_name("hosted_ray_autoscaler.py")
    modules = f"{ROOT}:{ROOT}/Tests:{ROOT}/bridge/tests/support"
    paths = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "PYTHONPATH": modules}
    # In the namespace each user is root, and would take root's folder for sockets.
    with tempfile.TemporaryDirectory() as runtime:
        environment = os.environ | paths | {"XDG_RUNTIME_DIR": runtime}
        subprocess.run([*alone, sys.executable, program], cwd=tmp_path, env=environment, check=True)
