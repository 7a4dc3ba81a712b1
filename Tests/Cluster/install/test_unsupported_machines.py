"""A Python or a kernel that Isthmus cannot use is named at the start."""

import errno
import json
import os
import subprocess
import sys

import pytest
from kit.cluster import BINARY, DEADLINE_SECONDS, library_of
from kit.interpreters import too_new_python

import isthmus
from isthmus_bridge.packages import essentials

TOO_NEW = "which is not supported: choose one from 3.10 to 3.14"
NO_PIDFD = "use Linux 5.3 or later, and allow the call in the seccomp profile or sandbox"


def failure(*command, **variables):
    done = subprocess.run(
        command,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=DEADLINE_SECONDS,
        check=False,
    )
    assert done.returncode != 0
    return done.stdout + done.stderr


def test_a_worker_refuses_python_3_15(cluster, tmp_path):
    said = failure(BINARY, "worker", "--connect", cluster.address, "--python", too_new_python(tmp_path))
    assert f"is Python 3.15.0, {TOO_NEW}" in said
    assert "libpython" not in said


def test_the_embedded_cluster_of_a_program_in_python_3_15_is_refused(tmp_path):
    said = failure(too_new_python(tmp_path), "-c", "import isthmus; isthmus.Client(slots=1)")
    assert f"is Python 3.15.0, {TOO_NEW}" in said


def test_a_swift_program_fetches_nothing_for_python_3_15(tmp_path):
    assert failure(too_new_python(tmp_path), essentials.__file__) == f"it is Python 3.15, {TOO_NEW}\n"


def test_the_doctor_names_python_3_15(cluster, tmp_path):
    said = failure(too_new_python(tmp_path), "-m", "isthmus", "doctor", "--json", cluster.address)
    first = json.loads(said)[0]
    assert (first["level"], first["topic"]) == ("problem", "versions")
    assert "Python 3.15, which is not supported" in first["text"]


@pytest.fixture(params=[errno.ENOSYS, errno.EPERM], ids=["an old kernel", "a seccomp profile"])
def no_pidfd(request, tmp_path):
    return {"LD_PRELOAD": library_of("no_pidfd", tmp_path), "NO_PIDFD_ERROR": str(request.param)}


def test_what_starts_processes_is_refused_without_pidfd_open(cluster, no_pidfd):
    for arguments in (
        ("worker", "--connect", cluster.address, "--python", sys.executable),
        ("worker", "--connect", cluster.address, "--no-python", "--commands"),
        ("scheduler", "--directory", cluster.directory, "--autoscale", "0:1"),
    ):
        assert NO_PIDFD in failure(BINARY, *arguments, **no_pidfd)


def test_an_embedded_cluster_is_refused_without_pidfd_open(no_pidfd, monkeypatch):
    for name, value in no_pidfd.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(isthmus.ClusterError, match=NO_PIDFD):
        isthmus.Client(slots=1)


def test_a_scheduler_alone_needs_no_pidfd_open(cluster, no_pidfd):
    cluster.environment = no_pidfd
    cluster.scheduler()
    cluster.environment = {}
    cluster.worker()
    assert cluster.client().submit(abs, -1).result(DEADLINE_SECONDS) == 1
