"""Ticks and jobs that a request has withdrawn do not run, whatever crashes after its answer."""

from __future__ import annotations

import signal
from concurrent.futures import ThreadPoolExecutor

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import eventually
from kit.state import lines

import isthmus


def start(cluster):
    cluster.scheduler("--state", str(cluster.directory / "state"), "--unservable-grace", "never")
    cluster.expected_dead.discard("scheduler")


def version(word):
    def note(log):
        tasks.append(log, word)

    return note


class Backlog:
    """Work that piles up behind busy slots. It is known to be short, so the worker prefetches it."""

    def __init__(self, cluster, folder):
        start(cluster)
        cluster.worker(name="first", slots=2)
        self.client, self.log, self.gate = cluster.client(), folder / "log", folder / "gate"
        for _ in range(20):
            self.client.enqueue(version("old"), folder / "earlier").result(SECONDS)
        busy = folder / "busy"
        self.blockers = [self.client.submit(tasks.append_and_wait, busy, self.gate) for _ in range(2)]
        eventually(lambda: len(lines(busy)) == 2, "the slots are taken")

    def ticks(self):
        schedule = self.client.schedule("piled", 0.01, version("old"), self.log)
        eventually(lambda: schedule.status().running >= 20, "the ticks pile up")
        return schedule

    def jobs(self):
        jobs = [self.client.enqueue(version("old"), self.log) for _ in range(20)]
        eventually(lambda: jobs[-1].status().task, "the jobs have tasks")
        return self.client.find_jobs("waiting")

    def finish(self):
        """What has run by the time that a later and less urgent job has."""
        self.gate.touch()
        isthmus.wait(self.blockers)
        assert self.client.enqueue(abs, -1, priority=-10).result(SECONDS) == 1
        return lines(self.log)


REQUESTS = {
    "unschedule": lambda backlog: backlog.ticks().remove(),
    "pause a schedule": lambda backlog: backlog.ticks().pause(),
    "pause jobs": lambda backlog: backlog.client.find_jobs(
        function=next(iter(backlog.jobs())).function
    ).pause(),
    "update": lambda backlog: backlog.jobs().update(version("new")).changed == 20,
    "cancel": lambda backlog: backlog.jobs().cancel().changed == 20,
    "cancel unless begun": lambda backlog: backlog.jobs().cancel(running=False).changed == 20,
}


@pytest.mark.parametrize("asked", REQUESTS)
def test_nothing_runs_if_the_scheduler_dies_just_after_the_answer(cluster, tmp_path, asked):
    backlog = Backlog(cluster, tmp_path)
    assert REQUESTS[asked](backlog)
    cluster.kill("scheduler")
    # Without a scheduler, the worker goes on with all that it has.
    backlog.gate.touch()
    start(cluster)
    assert "old" not in backlog.finish()


@pytest.mark.parametrize("when", ["after the answer", "before the answer"])
def test_no_piled_tick_runs_if_the_worker_dies_too(cluster, tmp_path, when):
    backlog = Backlog(cluster, tmp_path)
    schedule = backlog.ticks()
    with ThreadPoolExecutor() as pool, cluster.client() as other:
        if when == "before the answer":
            cluster.processes["first"].send_signal(signal.SIGSTOP)
        answer = pool.submit(schedule.remove)
        if when == "before the answer":
            eventually(lambda: not other.schedules(), "the request is stored")
        else:
            answer.result(SECONDS)
        cluster.kill("scheduler")
        cluster.kill("first")
        start(cluster)
        cluster.worker(name="second", slots=2)
        assert answer.result(SECONDS)
    assert backlog.finish() == []
