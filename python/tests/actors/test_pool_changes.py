"""Pools whose members start, die, are replaced, or are shared by forked processes."""

from __future__ import annotations

import asyncio
import math
import os
import signal
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeoutError
from functools import partial

import pytest
from actor_classes import Notes
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import eventually, temporary_cluster
from pool_classes import Asynchronous, Model, wait_for

import isthmus
from isthmus import PoolStatus, Serving


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=3) as made:
        yield made


def began(gate):
    path = gate.with_suffix(".began")
    return int(eventually(lambda: path.exists() and path.read_text(), "the call begins"))


def test_ready_raises_what_keeps_the_actors_from_starting(client, tmp_path):
    with client.actor_pool(Model, -1, size=1) as pool:
        early = pool.submit("about")
        for wait in (pool.ready, early.result, pool.submit("about").result):
            with pytest.raises(OSError, match="no such weights"):
                wait(WAIT)
    (tmp_path / "hold").touch()
    with client.actor_pool(Model, hold=tmp_path / "hold", size=1) as pool:
        waiting = pool.submit("about")
        with pytest.raises(TimeoutError, match="1 of the 1 actors"):
            pool.ready(0.01)
        assert pool.status() == PoolStatus(size=1, ready=0, waiting=1, running=0)
        pool.kill()
        assert isinstance(waiting.exception(WAIT), isthmus.ActorEnded)


def test_replace_and_resize_fail_no_call(client):
    done, versions = threading.Event(), []

    def call():
        while not done.is_set():
            versions.append(pool.submit("about").result(WAIT)[0])

    with client.actor_pool(Model, 1, size=1) as pool, ThreadPoolExecutor(1) as threads:
        (old,), stream = pool.actors, pool.stream("count", 20_000)
        assert next(stream) == 0
        calling = threads.submit(call)
        try:
            pool.replace(Model, version=2)
            assert sum(1 for _ in stream) == 19_999
            with pytest.raises(OSError, match="no such weights"):
                pool.replace(Model, -1)
            asyncio.run(pool.resize_async(2))
            assert client.gather([actor.about() for actor in pool.actors], WAIT)[1][0] == 2
            pool.resize(1)
        finally:
            done.set()
        calling.result(WAIT)
        assert versions == sorted(versions)
        assert versions[-1] == 2
        assert old not in pool.actors
        eventually(lambda: [one.actor for one in client.actors()] == list(pool.actors), "the others end")
        pool.actors[0].kill()
        pool.resize(1)
        assert pool.submit("about").result(WAIT)[0] == 2


def test_a_cancelled_replacement_leaves_the_old_actors(client, tmp_path):
    (tmp_path / "hold").touch()

    async def main():
        replacing = asyncio.ensure_future(pool.replace_async(Model, 2, tmp_path / "hold"))
        await asyncio.to_thread(eventually, lambda: len(client.actors()) == 2, "the new actor exists")
        replacing.cancel()
        await asyncio.wait([replacing])

    with client.actor_pool(Model, size=1) as pool:
        asyncio.run(main())
        eventually(lambda: len(client.actors()) == 1, "the new actor ends")
        assert pool.submit("about").result(WAIT)[0] == 1


def test_a_pool_that_holds_all_resources_says_so(client):
    with client.options(resources={"cpu": 3}).actor_pool(Model, size=1) as pool:
        pool.ready(WAIT)
        with pytest.raises(isthmus.TaskRefused, match="own actors hold these resources"):
            pool.replace(Model, 2)
        assert pool.submit("about").result(WAIT)[0] == 1


def test_replace_ships_edits_and_takes_bad_ones_back(client, tmp_path):
    source = tmp_path / "served.py"
    source.write_text("version = 1\n")

    def version():
        return __import__("served").version

    def build():
        return Model(version())

    with isthmus.Client(client.address, py_modules=[source]) as own, own.actor_pool(build, size=1) as pool:
        pool.ready(WAIT)
        source.write_text("version = 22\n")
        pool.replace(build)
        assert pool.submit("about").result(WAIT)[0] == 22
        source.write_text("version = -333\n")
        with pytest.raises(OSError, match="no such weights"):
            pool.replace(build)
        assert own.submit(version).result(WAIT) == 22


def test_calls_pass_a_member_that_reloads(client, tmp_path):
    hold, gate = tmp_path / "hold", tmp_path / "gate"
    with client.actor_pool(Model, hold=hold, size=2, restarts=5, repeat_calls=True) as pool:
        pool.ready(WAIT)
        hold.touch()
        try:
            repeated = pool.submit("hold", gate)
            os.kill(killed := began(gate), signal.SIGKILL)
            (living,) = {pool.submit("about").result(WAIT) for _ in range(10)}
            assert living != (1, killed)
        finally:
            gate.touch()
            hold.unlink()
        assert repeated.result(WAIT)[1] != killed
        pool.ready(WAIT)


def test_another_member_repeats_the_call_of_one_that_was_killed(client, tmp_path):
    hold, gate = tmp_path / "hold", tmp_path / "gate"
    with client.actor_pool(
        Model, hold=hold, size=2, restarts=5, repeat_calls=True, serving=Serving()
    ) as pool:
        pool.ready(WAIT)
        hold.touch()
        try:
            repeated = pool.submit("hold", gate)
            os.kill(killed := began(gate), signal.SIGKILL)
            gate.touch()
            assert repeated.result(WAIT)[1] != killed
        finally:
            hold.unlink()


def test_a_call_that_crashes_its_member_spares_the_other(client):
    with client.actor_pool(Model, size=2, restarts=5, repeat_calls=True, serving=Serving()) as pool:
        before = {actor.about().result(WAIT) for actor in pool.actors}
        assert isinstance(pool.submit("run", os._exit, 1).exception(WAIT), isthmus.TaskLost)
        assert len(before & {actor.about().result(WAIT) for actor in pool.actors}) == 1


def test_a_version_that_crashes_in_its_constructor_is_given_up(client):
    with client.actor_pool(Model, size=1, restarts=math.inf) as pool:
        with pytest.raises(isthmus.ExecutorCrashed, match="times in its constructor"):
            pool.replace(Model, 0)
        assert pool.submit("about").result(WAIT)[0] == 1


def test_ready_notices_a_member_that_has_died_while_idle(client, tmp_path):
    with client.actor_pool(Model, hold=tmp_path / "hold", size=1, restarts=1) as pool:
        _, process = pool.submit("about").result(WAIT)
        (tmp_path / "hold").touch()
        os.kill(process, signal.SIGKILL)
        try:
            eventually(lambda: not os.path.exists(f"/proc/{process}"), "it has died")
            with pytest.raises(FutureTimeoutError):
                pool.ready(0.1)
        finally:
            (tmp_path / "hold").unlink()
        pool.ready(WAIT)


def test_an_old_member_does_not_keep_the_code_of_a_version_that_has_failed(tmp_path):
    source = tmp_path / "edited_model.py"
    text = "import os\ndef which(): return {}, os.getpid()\n"
    source.write_text(text.format(1))

    class Edited:
        def __init__(self, victim=None):
            self.module = __import__("edited_model")
            (tmp_path / f"loaded{os.getpid()}").touch()
            if victim:
                os.kill(victim, signal.SIGKILL)
                while len(list(tmp_path.glob("loaded*"))) < 3:
                    time.sleep(0.002)
                raise OSError("no such weights")

        def which(self):
            return self.module.which()

    with (
        isthmus.Client(slots=3, py_modules=[source]) as own,
        own.actor_pool(Edited, size=1, restarts=1) as pool,
    ):
        _, process = pool.submit("which").result(WAIT)
        source.write_text(text.format(22))
        with pytest.raises(OSError, match="no such weights"):
            pool.replace(Edited, process)
        assert pool.submit("which").result(WAIT)[0] == 1


def test_a_pool_that_shrinks_keeps_its_free_member(client):
    with client.actor_pool(Model, size=2) as pool:
        pool.ready(WAIT)
        for _ in range(2):
            pool.resize(2)
            stream = pool.stream("count", 1 << 60)
            assert next(stream) == 0
            pool.resize(1)
            assert pool.submit("about").result(WAIT)[0] == 1
            stream.close()


def test_an_asynchronous_method_gets_batches(client):
    with client.actor_pool(Asynchronous, size=1, serving=Serving({"sizes": 4})) as pool:
        assert max(pool.map("sizes", range(16), timeout=WAIT)) == 4


def test_a_call_of_a_member_follows_those_of_its_pool(client, tmp_path):
    with client.actor_pool(Model, size=1) as pool:
        pool.submit("hold", tmp_path / "gate")
        pool.submit("inverse", [2])
        seen = pool.actors[0].seen()
        (tmp_path / "gate").touch()
        assert seen.result(WAIT) == [[2]]


@pytest.mark.parametrize("repeats", [False, True])
def test_a_batch_whose_process_dies_is_repeated_singly_or_lost(client, tmp_path, repeats):
    serving = Serving({"each": 4})
    with client.actor_pool(Model, size=1, restarts=1, repeat_calls=repeats, serving=serving) as pool:
        pool.submit("hold", tmp_path / "gate")
        marker = tmp_path / "crashed"
        futures = [pool.submit("each", one) for one in (int, partial(Notes().crash_once, marker))]
        (tmp_path / "gate").touch()
        errors = [future.exception(WAIT) for future in futures]
        if repeats:
            assert (errors, pool.submit("seen").result(WAIT)) == ([None, None], [1, 1])
        else:
            assert all(isinstance(error, isthmus.TaskLost) for error in errors)


def test_a_timeout_fails_its_whole_batch(client, tmp_path):
    serving = Serving({"each": 2}, batch_wait=WAIT)
    with client.options(timeout=0.05).actor_pool(Model, size=1, serving=serving) as pool:
        futures = [pool.submit("each", one) for one in (int, partial(wait_for, tmp_path / "never"))]
        assert all(isinstance(future.exception(WAIT), isthmus.TaskTimeout) for future in futures)


def test_forked_processes_use_all_members(client):
    program = """
        import os, sys, isthmus

        class Model:
            def pid(self):
                return os.getpid()

        with isthmus.Client(sys.argv[1]) as client, client.actor_pool(Model, size=2) as pool:
            waiting = pool.submit("pid")
            if os.fork() == 0:
                assert isinstance(waiting.exception(0), isthmus.ForkedClientError)
                pool.ready()
                print(len({pool.submit("pid").result() for _ in range(20)}), pool.status().ready, flush=True)
                client.shutdown()
                os._exit(0)
            os.wait()
            print(waiting.result() > 0)
    """
    command = [sys.executable, "-c", textwrap.dedent(program), client.address]
    assert subprocess.check_output(command, text=True, timeout=WAIT).split() == ["2", "2", "True"]


def test_waiting_calls_have_not_run_when_the_session_is_lost():
    with temporary_cluster() as servers:
        scheduler = servers.scheduler()
        servers.worker(slots=1)
        pool = servers.client(reconnect_timeout=0.1).actor_pool(threading.Event, size=1)
        pool.ready(WAIT)
        _, waiting = pool.submit("wait"), pool.submit("set")
        scheduler.kill()
        error = waiting.exception(WAIT)
        assert isinstance(error, isthmus.SessionLost)
        assert not error.may_have_run
        servers.stop_everything(drain=False)
