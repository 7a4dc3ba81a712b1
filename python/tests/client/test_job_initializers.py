"""Jobs, steps, schedules and served queues run after the initializer of the client that has defined them."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually

import isthmus

SCRIPT = """
import dataclasses, sys, isthmus

@dataclasses.dataclass
class Settings:
    region: str

settings = None

def set_up(given):
    global settings
    settings = given

def region():
    return settings.region

def with_step():
    return isthmus.step("region", region).result()

def report(source):
    isthmus.current().queue("regions").put([source, region()])

with isthmus.Client(sys.argv[1], initializer=set_up, initargs=(Settings("eu"),)) as client:
    client.queue("orders").serve(report)
    client.schedule("tick", 0.05, report, "schedule", overlap="skip")
    print(client.enqueue(with_step).id)
"""


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=str(RELEASE / "TestFunctions")) as client:
        yield client


def test_the_initializer_of_a_script_applies_after_the_script_has_ended(client):
    command = [sys.executable, "-c", SCRIPT, client.address]
    job = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    client.queue("orders").put("queue")
    regions = {}
    while len(regions) < 2:
        message = client.queue("regions").get(DEADLINE_SECONDS)
        regions.update([message.value])
        message.ack()
    client.get_schedule("tick").remove()
    assert regions == {"queue": "eu", "schedule": "eu"}
    assert client.job(job).result(DEADLINE_SECONDS) == "eu"


def test_each_job_has_the_initializer_of_its_own_client(client):
    prepare = isthmus.swift("prepare")
    for text in ("a", "b"):
        with isthmus.Client(client.address, initializer=prepare, initargs=(text,)) as other:
            assert other.enqueue(isthmus.swift("prepared")).result(DEADLINE_SECONDS) == text


def test_a_job_fails_with_its_initializer(client):
    with isthmus.Client(client.address, initializer=int, initargs=("no number",)) as other:
        job = other.enqueue(abs, -1)
    with pytest.raises(isthmus.InitializerFailed, match="no number"):
        client.job(job.id).result(DEADLINE_SECONDS)


def test_the_initializer_is_still_passed_on_after_the_program_has_imported_a_module(client, tmp_path):
    script = """
import os, sys, isthmus
def set_up(): os.environ["REGION"] = "eu"
def inner(): return os.environ.get("REGION")
def outer(): return isthmus.get_client().enqueue(inner).result()
with isthmus.Client(sys.argv[1], initializer=set_up) as client:
    print(client.submit(outer).result())
    import later
    print(client.submit(outer).result())
"""
    (tmp_path / "later.py").touch()
    (tmp_path / "main.py").write_text(script)
    command = [sys.executable, tmp_path / "main.py", client.address]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE_SECONDS)
    assert done.stdout.split() == ["eu", "eu"]


def test_what_a_task_starts_has_the_initializer_which_runs_once_in_a_process(client, tmp_path):
    def set_up(region):
        # A second call in one process would fail.
        (tmp_path / str(os.getpid())).touch(exist_ok=False)
        os.environ["REGION"] = region

    def inner():
        return os.environ.get("REGION")

    def outer(depth):
        nested = isthmus.get_client()
        if depth == 0:
            return [inner(), nested.enqueue(inner).result()]
        return [
            region
            for future in [nested.submit(outer, depth - 1) for _ in range(2)]
            for region in future.result()
        ]

    with isthmus.Client(client.address, initializer=set_up, initargs=("eu",)) as own:
        assert own.submit(outer, 2).result(DEADLINE_SECONDS) == ["eu"] * 8
        assert list(own.map(lambda _: inner(), range(8), chunksize=1)) == ["eu"] * 8
    assert client.submit(outer, 0).result(DEADLINE_SECONDS) == [None, None]


def test_what_a_swift_function_submits_has_the_swift_initializer(client):
    with isthmus.Client(client.address, initializer=isthmus.swift("prepare"), initargs=("nested",)) as own:
        assert own.submit(isthmus.swift("preparedInside")).result(DEADLINE_SECONDS) == "nested"


RELAY = """
import os, isthmus

def region(depth):
    found = [os.environ.get("REGION", "unset")]
    if depth:
        found += isthmus.get_client().submit(isthmus.swift("callPython"), "relay:region", depth - 1).result()
    return found
"""


def test_a_python_initializer_passes_through_swift_and_runs_once_in_a_process(client, tmp_path):
    import numpy as np

    def set_up(region, weights):
        (tmp_path / str(os.getpid())).touch(exist_ok=False)
        weights += 1
        os.environ["REGION"] = f"{region} {weights.sum():.0f}"

    (tmp_path / "relay.py").write_text(RELAY)
    given = {"initializer": set_up, "initargs": ("eu", np.zeros(50_000))}
    with isthmus.Client(client.address, py_modules=[tmp_path / "relay.py"], **given) as own:
        regions = own.submit(isthmus.swift("callPython"), "relay:region", 2).result(DEADLINE_SECONDS)
        assert regions == ["eu 50000"] * 6
        job = own.enqueue(isthmus.swift("callPython"), "relay:region", 1)
        assert job.result(DEADLINE_SECONDS) == ["eu 50000"] * 4


def test_a_swift_initializer_passes_through_python(client):
    def ask():
        nested = isthmus.get_client()
        prepared = isthmus.swift("prepared")
        return [nested.submit(prepared).result(), nested.enqueue(prepared).result()]

    for text, start in (("through a task", isthmus.Client.submit), ("through a job", isthmus.Client.enqueue)):
        with isthmus.Client(client.address, initializer=isthmus.swift("prepare"), initargs=(text,)) as own:
            assert start(own, ask).result(DEADLINE_SECONDS) == [text] * 2


def test_a_swift_function_sees_only_the_initializer_of_its_own_client(client):
    prepare, prepared = isthmus.swift("prepare"), isthmus.swift("prepared")
    with (
        isthmus.Client(client.address, initializer=prepare, initargs=("first",)) as first,
        isthmus.Client(client.address, initializer=prepare, initargs=("second",)) as second,
    ):
        futures = [one.submit(prepared) for _ in range(10) for one in (first, second, client)]
        assert [future.result(DEADLINE_SECONDS) for future in futures] == ["first", "second", ""] * 10


def test_a_swift_initializer_runs_again_for_a_later_client(client):
    def executor():
        with isthmus.Client(client.address, initializer=isthmus.swift("prepare"), initargs=("later",)) as own:
            return own.submit(isthmus.swift("pid")).result(DEADLINE_SECONDS)

    first = executor()
    eventually(lambda: not os.path.exists(f"/proc/{first}"), "the executor ends with its client")
    assert executor() != first
