"""A local pool has its maximum once, also when the leader moves to another machine."""

from __future__ import annotations

import contextlib
import signal
from pathlib import Path

import pytest
from kit.cluster import descendants_of, eventually, is_alive

pytestmark = pytest.mark.timing


def workers_below(scheduler):
    eventually(lambda: scheduler.log.count("worker connected") >= 2, "two workers have joined")
    found = []
    for process in descendants_of(scheduler.nsenter.pid):
        with contextlib.suppress(OSError):
            found += [process] * (b"\0worker\0--name\0" in Path(f"/proc/{process}/cmdline").read_bytes())
    return found


def start_both(lab, pool):
    options = ("--state", lab["store"].redis(), "--autoscale", pool, "--worker-lease", "30")
    leader = lab["head"].scheduler(*options)
    workers = workers_below(leader)
    assert workers
    standby = lab["standby"].scheduler(*options)
    standby.ready()
    return leader, workers, standby


@pytest.mark.parametrize("fault", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.long)])
def test_workers_that_know_only_the_old_leader_end(lab, fault):
    leader, workers, standby = start_both(lab, "2:2")
    leader.signal(fault)
    eventually(lambda: len(workers_below(standby)) == 2, "the new leader has two workers")
    leader.signal(signal.SIGCONT)
    eventually(lambda: not any(map(is_alive, workers)), "those of the old one have ended")


@pytest.mark.long
def test_workers_that_know_both_schedulers_are_awaited(lab):
    for name in ("head", "standby"):
        lab[name].give_keys("worker.key")
        (lab[name].home / "pools.toml").write_text(
            '[[pool]]\nname = "cpu"\nmin = 2\nmax = 2\nkeys = "~/keys/worker.key"\n'
            'connect = "tcp://head:7077,tcp://standby:7077"\n'
        )
    leader, _, standby = start_both(lab, "pools.toml")
    leader.signal(signal.SIGKILL)
    eventually(lambda: standby.log.count("an earlier scheduler has started it") == 2, "both are adopted")
    assert not workers_below(standby)
