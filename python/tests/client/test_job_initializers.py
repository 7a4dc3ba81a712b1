"""Jobs, steps, schedules and served queues run after the initializer of the client that has defined them."""

from __future__ import annotations

import subprocess
import sys

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE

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
