"""Replacing the executors of a cluster, and the code that served queues and schedules keep."""

from __future__ import annotations

import importlib
import os
import shutil
import sys
from collections import Counter

import pytest
from kit.cluster import DEADLINE_SECONDS, IMPORT_PATH, eventually, is_alive
from kit.state import lines
from write_definitions import DEFINITIONS

import isthmus

SOURCE = """
import asyncio, os, time, isthmus
VERSION, FOLDER = {!r}, {!r}
def note(name):
    with open(f"{{FOLDER}}/notes", "a") as file:
        file.write(f"{{name}} {{VERSION}}{{os.environ.get('SHOP', '')}}\\n")
    return VERSION
def hold(name):
    note(name)
    while not os.path.exists(f"{{FOLDER}}/gate"):
        time.sleep(0.01)
    return VERSION
async def hold_async(name):
    return await asyncio.to_thread(hold, name)
def fan_out():
    for number in range(5):
        isthmus.current().submit(hold, number)
    return os.getpid()
class Till:
    def version(self):
        return VERSION
"""


def deploy(cluster, version):
    # Versions differ in length, by which Python notices an edit within one second.
    (cluster.directory / "deployed_shop.py").write_text(SOURCE.format(version, str(cluster.directory)))


def notes(cluster):
    path = cluster.directory / "notes"
    return path.read_text().splitlines() if lines(path) else []


@pytest.fixture
def shop(cluster, monkeypatch):
    deploy(cluster, "old")
    monkeypatch.syspath_prepend(cluster.directory)
    yield importlib.import_module("deployed_shop")
    (cluster.directory / "gate").touch()
    del sys.modules["deployed_shop"]


def installed(cluster, slots):
    cluster.environment["PYTHONPATH"] = os.pathsep.join([IMPORT_PATH, str(cluster.directory)])
    cluster.scheduler()
    cluster.worker(slots=slots)
    return cluster.client()


def test_running_tasks_finish_and_all_others_get_the_new_code(cluster, shop):
    client = installed(cluster, slots=3)
    till, orders = client.actor(shop.Till), client.queue("orders")
    assert till.version().result(DEADLINE_SECONDS) == "old"
    once = client.options(idempotent=False)
    shared = once.options(mode="asyncio", concurrency=20)
    running = [once.submit(shop.hold, "task"), shared.submit(shop.hold_async, "coroutine")]
    orders.serve(shop.note)
    orders.put("order")
    client.schedule("tick", 0.1, shop.note, "tick")
    eventually(lambda: len(set(notes(cluster))) == 4, "all have begun")
    deploy(cluster, "newer")
    report = cluster.listing("restart-executors")
    assert report.pop("executors") >= 3
    assert report == {"workers": 1, "actors": 1, "silent": [], "skipped": []}
    orders.put("order")
    eventually(lambda: {"order newer", "tick newer"} <= set(notes(cluster)), "definitions have the new code")
    running.append(shared.submit(shop.hold_async, "later"))
    eventually(lambda: "later newer" in notes(cluster), "a busy pool has it too")
    (cluster.directory / "gate").touch()
    assert client.gather(running, DEADLINE_SECONDS) == ["old", "old", "newer"]
    assert set(client.map(shop.note, range(30), chunksize=1)) == {"newer"}
    assert till.version().result(DEADLINE_SECONDS) == "old"
    assert "keep their code until they are created again: 1" in cluster.verb("restart-executors").stdout


def test_no_task_is_lost_or_repeated(cluster, shop):
    client = installed(cluster, slots=1)
    parent = client.submit(shop.fan_out).result(DEADLINE_SECONDS)
    eventually(lambda: notes(cluster), "a task runs that nobody waits for")
    assert client.restart_all_executors().workers == 1
    (cluster.directory / "gate").touch()
    eventually(lambda: not is_alive(parent), "the old process ends")
    assert len(notes(cluster)) == 5
    once, futures = client.options(idempotent=False), []
    for first in range(5, 905, 300):
        futures += [once.submit(shop.note, number) for number in range(first, first + 300)]
        futures[-290].result(DEADLINE_SECONDS)
        client.restart_all_executors()
    client.gather(futures, DEADLINE_SECONDS)
    assert Counter(notes(cluster)) == Counter(f"{number} old" for number in range(905))


def test_definitions_keep_the_shipped_code_of_the_client_that_defined_them_last(cluster, shop):
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker()
    with cluster.client(py_modules=[shop], env={"SHOP": "!"}) as client:
        client.queue("kept").serve(shop.note)
        client.schedule("tick", 0.1, shop.note, "tick")
        with cluster.client(py_modules=[shop], env={"SHOP": "!"}) as other:
            other.queue("kept").serve(shop.note)
        deploy(cluster, "newer")
        client.restart_executors()
    eventually(lambda: "tick newer!" in notes(cluster), "the schedule runs without its client")
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    client = cluster.client()
    eventually(lambda: client.restart_all_executors().workers, "the worker is back")
    (cluster.directory / "notes").write_text("")
    client.queue("kept").put("order")
    eventually(lambda: set(notes(cluster)) == {"order old!", "tick newer!"}, "each has its own version")


def test_large_files_are_stored_once_for_all_functions_and_outlast_a_restart(cluster, tmp_path):
    # There is no room for a second copy.
    flags = ("--state", str(cluster.directory / "state"), "--broker-memory", "30MiB")
    cluster.scheduler(*flags)
    (tmp_path / "model").mkdir()
    (tmp_path / "model" / "weights").write_bytes(os.urandom(20 << 20))
    for _ in range(2):
        with cluster.client(working_dir=tmp_path / "model") as client:
            client.queue("orders").serve(abs)
            client.schedule("tick", 3600, len, "a")
            job = client.enqueue(
                lambda: isthmus.step("size", os.path.getsize, "weights").result(), delay=3600
            )
    cluster.kill("scheduler")
    cluster.scheduler(*flags)
    cluster.worker()
    job = cluster.client().job(job.id)
    job.run_now()
    assert job.result(DEADLINE_SECONDS) == 20 << 20


@pytest.mark.parametrize("version", sorted(path.name for path in DEFINITIONS.iterdir()))
def test_a_stored_definition_has_its_code(cluster, version):
    shutil.copytree(DEFINITIONS / version, cluster.directory / "state").chmod(0o700)
    cluster.scheduler("--state", str(cluster.directory / "state"))
    client = cluster.client()
    assert "greet" in client.queue("names").status().served_by
    # It runs only with the version of Python that has defined it.
    if version.endswith("python{}.{}".format(*sys.version_info[:2])):
        cluster.worker()
        client.queue("names").put("Ada")
        assert client.queue("greetings").get(DEADLINE_SECONDS).value == "hello Ada"
