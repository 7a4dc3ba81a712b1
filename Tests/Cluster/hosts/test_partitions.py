"""Links fail, and no process dies."""

from __future__ import annotations

import signal
import threading

import pytest
from kit.lab import ADDRESS, connect, pause

pytestmark = pytest.mark.timing

SHORT = ("--worker-lease", "2", "--client-lease", "3")
DOUBT = "the network may be down"
ALL = "tcp://head:7077,tcp://standby:7077,tcp://w3:7077"


def last(seconds):
    """The length of a fault is the subject of these tests."""
    threading.Event().wait(seconds)


def keep_everything(hosts, address):
    import os
    import time

    class Tally:
        count = 0

        def add(self):
            self.count += 1
            return self.count

        def open(self):
            os.mkdir("/tmp/open")

    def wait_once():
        os.mkdir("/tmp/began")
        while not os.path.exists("/tmp/open"):
            time.sleep(0.05)
        return "once"

    entries = {str(n): n for n in range(200)}
    with connect(address) as client:
        places = [client.options(affinity={"host": host}) for host in hosts]
        actors = [place.actor(Tally) for place in places]
        assert all(actor.add().result() == 1 for actor in actors)
        levels = ("strong", "sequential", "weak", "eventual")
        caches = [client.cache(level, consistency=level, replicas=1) for level in levels]
        for cache in caches:
            cache.put_many(entries)
        large = places[-1].submit(os.urandom, 2 << 20)
        start = places[-1].submit(lambda value: value[:16], large).result()
        running = places[-1].options(idempotent=False).submit(wait_once)
        held = client.lock("door").acquire()
        pause("fault")
        calls = [actor.add() for actor in actors]
        pause("mended")
        assert [call.result() for call in calls] == [2] * len(hosts)
        actors[-1].open().result()
        assert running.result() == "once"
        assert places[0].submit(lambda value: value[:16], large).result() == start
        try:
            with connect(address) as other, other.lock("door", timeout=0):
                return "the lock was free"
        except TimeoutError:
            held.release()
        return [len(cache.get_many(entries).items() & entries.items()) for cache in caches]


def start(lab, *hosts, address=ADDRESS):
    for worker in [lab[host].worker(address=address, slots=2) for host in hosts]:
        worker.ready()
    program = lab["laptop"].call(keep_everything, hosts, address)
    program.says("paused at fault")
    return program


def lead(lab, *flags):
    scheduler = lab["head"].scheduler(*flags)
    scheduler.ready()
    if "--state" in flags:
        scheduler.says("scheduler leads")
    return scheduler


def test_nothing_is_lost_while_the_scheduler_is_cut_off(lab):
    scheduler = lead(lab, *SHORT)
    program = start(lab, "head", "w1")
    with program.paused("fault"):
        lab["head"].cut()
    with program.paused("mended"):
        scheduler.says("worker paused: silent")
        last(2)
        lab["head"].mend()
    assert program.result() == [200] * 4


@pytest.mark.long
@pytest.mark.parametrize(("seconds", "has_redis"), [(8, False), (80, False), (8, True), (80, True)])
def test_workers_return_one_by_one(lab, seconds, has_redis):
    lead(lab, *(("--state", lab["store"].redis()) if has_redis else ()))
    program = start(lab, "head", "w1", "w2")
    with program.paused("fault"):
        lab["head"].cut()
        lab["w2"].cut()
    with program.paused("mended"):
        last(seconds)
        lab["head"].mend()
        last(18)
        lab["w2"].mend()
    assert program.result() == [200] * 4


@pytest.mark.long
@pytest.mark.parametrize("seconds", [8, 80])
def test_nothing_is_lost_while_the_scheduler_is_paused(lab, seconds):
    scheduler = lead(lab)
    program = start(lab, "head", "w1")
    with program.paused("fault"):
        scheduler.signal(signal.SIGSTOP)
    with program.paused("mended"):
        last(seconds)
        scheduler.signal(signal.SIGCONT)
    assert program.result() == [200] * 4


@pytest.mark.long
def test_the_only_worker_is_kept(lab):
    lead(lab)
    program = start(lab, "w1")
    with program.paused("fault"):
        lab["w1"].cut()
    with program.paused("mended"):
        last(30)
        lab["w1"].mend()
    assert program.result() == [200] * 4


@pytest.mark.long
@pytest.mark.parametrize("fate", ["killed", "vanished", "replaced"])
def test_a_dead_worker_is_given_up(lab, fate):
    scheduler = lead(lab, *SHORT, *(("--outage-max", "4") if fate == "vanished" else ()))
    worker = lab["w1"].worker()
    worker.ready()
    if fate != "killed":
        lab["w1"].cut()
    worker.signal(signal.SIGKILL)
    if fate == "replaced":
        scheduler.says(DOUBT)
        lab["w2"].worker().ready()
    scheduler.says("worker lost", 15)
    assert (DOUBT in scheduler.log) == (fate != "killed")


def test_a_leader_without_peers_gives_way_to_the_standby_that_has_them(lab):
    state = ("--state", lab["store"].redis())
    leader = lead(lab, *state)
    standby, deaf = lab["standby"].scheduler(*state), lab["w3"].scheduler(*state)
    lab["w3"].cut("w1", "laptop")
    standby.ready()
    program = start(lab, "w1", address=ALL)
    with program.paused("fault"):
        lab["head"].cut("w1", "laptop")
    with program.paused("mended"):
        leader.says("peers reach a standby")
    assert program.result() == [200] * 4
    assert [one.log.count("scheduler leads") for one in (leader, standby, deaf)] == [1, 1, 0]


@pytest.mark.long
def test_a_leader_without_a_standby_stays(lab):
    leader = lead(lab, "--state", lab["store"].redis())
    program = start(lab, "w1")
    with program.paused("fault"):
        lab["head"].cut("w1", "laptop")
    with program.paused("mended"):
        last(12)
        lab["head"].mend()
    assert program.result() == [200] * 4
    assert "deposed" not in leader.log


@pytest.mark.long
def test_the_leader_of_an_empty_cluster_stays_until_it_is_missed(lab):
    def visit():
        with connect("tcp://standby:7077,tcp://head:7077") as client:
            return client.durability

    state = ("--state", lab["store"].redis())
    leader = lead(lab, *state)
    lab["standby"].scheduler(*state).ready()
    for _ in range(3):
        last(4)
        assert lab["laptop"].call(visit).result() == "redis"
    assert "deposed" not in leader.log
    lab["head"].cut("laptop")
    assert lab["laptop"].call(visit).result() == "redis"
