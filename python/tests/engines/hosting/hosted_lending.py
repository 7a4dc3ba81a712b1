"""A program that lets two pools lend their cpus, on an engine with four cpus and two gpus."""

from __future__ import annotations

import os
import sys

from kit.cluster import eventually, temporary_cluster

from isthmus._engines.hosting import pool as pools
from isthmus._engines.hosting.__main__ import connect


def free(pool):
    """The cpus and gpus that the engine would give to a task."""
    if pool.settings["address"].startswith("ray"):
        room = sys.modules["ray"].available_resources()
        return room.get("CPU", 0), room.get("GPU", 0)

    def of_worker(dask_worker):
        return 4 - len(dask_worker.state.executing), dask_worker.state.available_resources["GPU"]

    return next(iter(pool._dask.run(of_worker).values()))


def main(address, cluster):
    cluster.scheduler()
    client = cluster.client()
    settings = {"address": address, "connect": cluster.address, "keys": {}, "lasting": True}
    pools.WAITING_SECONDS = 5

    def start(name):
        pool.start(name, pool.order(["worker", "--name", name, "--slots", "1", "--label", f"node={name}"]))

    def worker(name):
        def ask():
            pool.names()
            # Without an autoscaler, a task waits for its worker only for some seconds.
            future = client.options(affinity={"node": name}).submit(os.getppid)
            return not future.exception(60) and future.result()

        return eventually(ask, f"the node {name} serves", 120)

    def await_free(*room):
        eventually(lambda: (pool.names(), free(pool))[1] == room, f"{room} are free")

    pool = connect(settings | {"resources": {"cpu": 2000, "gpu": 1000}})
    start("a")
    first = worker("a")
    await_free(2, 1)
    for turn in range(9):
        pool.lend_cpus(turn % 2 == 0)
    await_free(4, 1)
    pool.close()

    # The next leader takes the cpus back, and can lend them too.
    pool = connect(settings | {"resources": {"cpu": 2000}})
    await_free(2, 1)
    pool.lend_cpus(True)
    start("b")
    worker("b")
    await_free(4, 1)
    pool.warnings.clear()
    start("c")
    eventually(lambda: pool.names() and "no room for 1 more" in str(pool.warnings), "the third node waits")
    pool.lend_cpus(False)
    await_free(0, 1)
    assert worker("a") == first
    pool.lend_cpus(True)
    pool.stop("a")
    third = worker("c")
    await_free(4, 2)
    os.kill(third, 9)
    eventually(lambda: pool.names() and "ended with status -9" in str(pool.warnings), "its end is reported")
    pool.stop("b")
    eventually(lambda: not pool.names(), "no node is left")
    pool.close()


if __name__ == "__main__":
    with temporary_cluster() as made:
        main(sys.argv[1], made)
