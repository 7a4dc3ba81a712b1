"""Workers on other machines have only their own key, and only the ports that were named."""

from __future__ import annotations

import re
import signal

import pytest
from kit.cluster import eventually
from kit.lab import connect, pause

import isthmus

pytestmark = pytest.mark.long


def test_a_study_and_a_cache_use_only_named_ports(lab):
    def program():
        import optuna

        with connect() as client:
            study = optuna.create_study()
            isthmus.ml.optimize(study, lambda trial: trial.suggest_int("x", 3, 3), n_trials=2)
            cache = client.cache("named")
            return study.best_value, client.submit(cache.get_or_compute, "key", lambda: 4).result()

    def sockets(name, *which):
        listing = lab[name].start("ss", "-Htn", *which)
        listing.wait()
        return {int(port) for port in re.findall(r":(\d+)\s", listing.log)}

    lab["head"].scheduler("--chunk-port", 7078, "--worker-lease", 30).ready()
    for name in ("w1", "w2"):
        ports = ("--transfer-listen", f"tcp://{name}:7081", "--chunk-port", 7082, "--cache-port", 7083)
        lab[name].worker(*ports).ready()
    assert lab["laptop"].call(program).result() == (3, 4)
    assert (sockets("head", "-l"), sockets("w1", "-l")) == ({7077, 7078}, {7081, 7082, 7083})
    eventually(lambda: 7083 in sockets("w1"), "the workers use the port of the cache")


def test_a_task_keeps_its_lock_across_a_failover(lab):
    def program(address):
        def across():
            own = isthmus.current()
            with own.lock("across"):
                own.event("held").set()
                own.event("go").wait()
                return isthmus.get_task().attempt, own.submit(pow, 2, 5).result()

        with connect(address) as client:
            future = client.submit(across)
            client.event("held").wait()
            pause("held")
            try:
                client.lock("across").acquire(timeout=1)
            except TimeoutError:
                client.event("go").set()
                return future.result()
            future.cancel(running=True)
            return "the lock was free"

    both, options = "tcp://head:7077,tcp://standby:7077", ("--state", lab["store"].redis())
    leader = lab["head"].scheduler(*options, "--worker-lease", 30)
    lab["w1"].worker(address=both).ready()
    lab["standby"].scheduler(*options, "--worker-lease", 30).ready()
    run = lab["laptop"].call(program, both)
    with run.paused("held"):
        leader.signal(signal.SIGKILL)
    assert run.result() == (1, 32)
