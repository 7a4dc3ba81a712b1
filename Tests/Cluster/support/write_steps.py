"""Writes the journal `stored/steps/VERSION`, which every later release must open.

Run `PYTHONPATH=Tests:Tests/Cluster/support python Tests/Cluster/support/write_steps.py VERSION`.
"""

from __future__ import annotations

import os
import platform
import sys
from datetime import timedelta
from importlib import import_module
from unittest import mock

from kit.cluster import RELEASE, STORED, eventually, temporary_cluster

import isthmus

STEPS = STORED / "steps"
AGES = timedelta(days=90 * 365)


def stored_job(how):
    try:
        return take_steps(how)
    except BaseException:
        # A traceback would put the paths of this machine into the journal.
        os._exit(1)


def take_steps(how):
    """Its steps are commands with plain arguments, so that any version of Python can go on with it."""
    first = isthmus.step("random", isthmus.command("od", "-N8", "-x", "/dev/urandom")).result().stdout
    isthmus.step("hashed", isthmus.swift("echo"), {"a": [1.5, None], "b": (b"x",)}).result()
    if isthmus.step("handled", isthmus.command("false")).exception() is None:
        return "the error was not kept"
    if how == "sleeping":
        isthmus.sleep("ages", AGES)
    elif how == "mismatch":
        isthmus.sleep("random", 0)
    else:
        isthmus.step("last", isthmus.command("printenv", "OPEN")).result()
    return first


def fill(client):
    # A function of the script would be stored with its bytecode.
    function = import_module("write_steps").stored_job

    jobs = {how: client.enqueue(function, how, key=how, keep=AGES) for how in ("failed", "mismatch")}
    eventually(lambda: all(job.status().ended for job in jobs.values()), "they fail")
    jobs["failed"].retry(anew=True)
    sleeping = client.enqueue(function, "sleeping", key="sleeping", limit=isthmus.Limit("one"))
    eventually(
        lambda: jobs["failed"].status().ended and sleeping.status().state == "scheduled", "all is stored"
    )


def main():
    state = STEPS / sys.argv[1]
    state.mkdir(parents=True, mode=0o700)
    with (
        temporary_cluster() as cluster,
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
    ):
        cluster.scheduler("--state", str(state))
        cluster.worker("--swift", str(RELEASE / "TestFunctions"))
        with cluster.client() as client:
            fill(client)
        cluster.processes["worker"].terminate()
        eventually(lambda: not cluster.client().nodes(), "the worker leaves")
        cluster.kill("scheduler")
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
