"""Slurm and systemd end a node with a signal to each of its processes. No task gets half a result."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess

import pytest
from kit.cluster import children_of, eventually

from isthmus import TaskLost, command

pytestmark = pytest.mark.timing

#: Hangs between its two lines the first time. The wait for a signal is a share of the time that it has run.
HALVES = 'echo a; [ -e "$0" ] || { sleep 2; sleep 600 & : >"$0"; wait $!; exit; }; echo b'
POLITE = f'trap "exit 0" TERM; {HALVES}'


def parents_first(process):
    return [process, *(below for child in children_of(process) for below in parents_first(child))]


@pytest.mark.parametrize("order", [reversed, pytest.param(list, marks=pytest.mark.long)])
def test_attempts_are_lost_whatever_their_programs_end_with(cluster, order):
    cluster.scheduler("--worker-lease", "30")
    worker, client = cluster.worker(slots=6), cluster.client()
    marks = [cluster.directory / f"began-{number}" for number in range(6)]
    commands = [
        client.submit(command("sh", "-c", HALVES, marks[0])),
        client.submit(command("sh", "-c", HALVES, marks[1], check=False)),
        client.submit(command("sh", "-c", POLITE, marks[2])),
        client.submit(subprocess.run, ["sh", "-c", HALVES, marks[3]], capture_output=True, check=True),
        client.submit(subprocess.run, ["sh", "-c", POLITE, marks[4]], capture_output=True),
    ]
    once = client.options(idempotent=False).submit(command("sh", "-c", POLITE, marks[5]))
    eventually(lambda: all(mark.exists() for mark in marks), "all are half done")
    cluster.expected_dead.add("worker")
    for process in order(parents_first(worker.pid)):
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGTERM)
    cluster.worker(name="next")
    assert [future.result(60).stdout for future in commands] == [b"a\nb\n"] * 5
    with pytest.raises(TaskLost, match="got signal 15 while sh ran"):
        once.result(60)


def test_a_signal_to_the_worker_alone_or_from_the_script_loses_nothing(cluster):
    cluster.scheduler("--worker-lease", "30")
    worker = cluster.worker()
    cluster.expected_dead.add("worker")
    script = f'trap "" TERM; kill {worker.pid}; kill 0; sleep 0.1; echo whole'
    future = cluster.client().submit(command("sh", "-c", script))
    assert (future.result(60).stdout, future.outcome.attempt) == (b"whole\n", 1)
