"""What the executables need of a machine, and what they learn from it."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
from kit.cluster import BINARY, eventually

EXECUTABLES = ["isthmus", "isthmus-executor", "isthmus-simulator"]
KERNELS = "libisthmus-kernels.so"


def readelf(option, name):
    command = ["readelf", "--wide", option, BINARY.with_name(name)]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


@pytest.mark.parametrize("name", EXECUTABLES)
def test_an_executable_loads_no_library_of_cxx_or_swift(name):
    """Any library that the executor has loaded hides the one of a conda environment."""
    needed = set(re.findall(r"\(NEEDED\).*\[(lib[^.]*)\.", readelf("--dynamic", name)))
    others = set() if name == "isthmus-executor" else {"libzmq", "libz", "libcrypto", "libsodium"}
    assert {"libc"} <= needed <= {"libc", "libm"} | others


def test_extension_modules_do_not_get_the_cxx_runtime_of_the_executor():
    symbols = [line.split() for line in readelf("--dyn-syms", "isthmus-executor").splitlines()]
    defined = [words[7] for words in symbols if len(words) > 7 and words[6].isdigit()]
    assert defined
    assert not [name for name in defined if re.match(r"_Z|__cxa|_Unwind|hypotf|arc4random|_dl_", name)]


def test_the_graph_kernels_keep_their_runtimes_to_themselves():
    assert set(re.findall(r"\(NEEDED\).*\[(lib[^.]*)\.", readelf("--dynamic", KERNELS))) <= {"libc", "libm"}
    assert not re.search(r" (_Z|__cxa_throw|_Unwind|swift_)", readelf("--dyn-syms", KERNELS))


@pytest.mark.parametrize("name", [*EXECUTABLES, KERNELS])
def test_an_executable_starts_with_the_glibc_of_rhel_9(name):
    assert max(map(int, re.findall(r"GLIBC_2\.(\d+)", readelf("--version-info", name)))) <= 34


def test_simulated_workloads_can_share_a_cluster():
    output = subprocess.check_output([BINARY, "simulate", "--objects", "--actors"], text=True)
    assert "situations of objects" in output
    assert "situations of actors" in output


def test_simulate_starts_the_simulator():
    done = subprocess.run([BINARY, "simulate", "--seed", "3"], check=True, capture_output=True, text=True)
    assert "every promise kept" in done.stdout
    usage = subprocess.run([BINARY, "simulate", "--help"], check=True, capture_output=True, text=True)
    assert "USAGE: isthmus simulate" in usage.stdout
    assert "--failover" in usage.stdout


def test_a_missing_simulator_is_named(tmp_path):
    done = subprocess.run(
        [shutil.copy(BINARY, tmp_path), "simulate"], check=False, capture_output=True, text=True
    )
    assert done.returncode == 1
    assert "no isthmus-simulator" in done.stderr


#: Runs a command that sees the files of a container with one cpu, in place of its own control groups.
IN_A_CONTAINER = """
set -e
mkdir -p "$1/groups/pod/box"
echo "100000 100000" > "$1/groups/pod/cpu.max"
echo "max 100000" > "$1/groups/pod/box/cpu.max"
echo "0::/pod/box" > "$1/cgroup"
echo "30 25 0:26 / $1/groups rw - cgroup2 cgroup2 rw" > "$1/mountinfo"
mount --bind "$1/cgroup" /proc/$$/cgroup
mount --bind "$1/mountinfo" /proc/$$/mountinfo
shift
exec "$@"
"""


@pytest.mark.parametrize("limit", [pytest.param("quota", marks=pytest.mark.needs("namespaces")), "affinity"])
def test_the_default_number_of_slots_follows_the_cpus_of_a_container(cluster, tmp_path, limit):
    prefix = {
        "quota": ("unshare", "-rm", "sh", "-c", IN_A_CONTAINER, "sh", str(tmp_path)),
        "affinity": ("taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))),
    }[limit]
    cluster.start(
        "up", "up", "--directory", str(cluster.directory), "--python", sys.executable, prefix=prefix
    )
    ready = eventually(lambda: re.search(r"^(\{.*)\n", cluster.log("up"), re.MULTILINE), "the ready line")
    assert json.loads(ready[1])["slots"] == 1
