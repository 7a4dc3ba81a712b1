"""The engines that the product, the tests and the benchmarks start use no network but loopback."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import ROOT
from kit.needs import require

PROGRAM = ROOT / "bridge/tests/support/loopback_program.py"
LOOPBACK = {"127.0.0.1", "[::1]", "[::ffff:127.0.0.1]"}

# The namespace has an address and a default route, but both ends of its cable are inside.
# A program finds its route by connecting a UDP socket, which sends no packet. So UDP gets no route, like
# IPv6, and the kernel counts these lookups. A name server may be on loopback, so its port is noted too.
SEAL = """
set -e
ip link set lo up
ip link add eth0 type veth peer name eth1
ip address add 10.199.9.1/24 dev eth0
ip link set eth0 up
ip link set eth1 up
ip route add default via 10.199.9.2
ip rule add ipproto udp unreachable
nft 'table ip seal {
    set destinations { type ipv4_addr; flags dynamic; }
    chain output {
        type filter hook output priority 0
        ip daddr != 127.0.0.0/8 add @destinations { ip daddr }
        udp dport 53 add @destinations { ip daddr }
    }
}'
exec "$@"
"""


def run_sealed(case: str, folder: Path) -> dict[str, Any]:
    """Run a case of the program in a new network namespace, with an empty home in `folder`."""
    require("namespaces", "iproute2", "nftables")
    (folder / "home").mkdir()
    report = folder / "report.json"
    # None of the variables that this process has set for its own engines.
    environment = {
        "HOME": str(folder / "home"),
        "PATH": f"{os.environ['PATH']}:/usr/sbin",
        "PYTHONPATH": f"{ROOT}:{ROOT}/Tests",
        **{name: value for name, value in os.environ.items() if name.startswith(("ISTHMUS_", "LD_"))},
    }
    command = ["unshare", "-rn", "sh", "-c", SEAL, "sh", sys.executable, PROGRAM, case, report]
    # In the namespace each user is root, and would take root's folder for sockets.
    with tempfile.TemporaryDirectory() as runtime:
        environment |= {"XDG_RUNTIME_DIR": runtime, "ISTHMUS_CODE_DIR": f"{runtime}/code"}
        subprocess.run(command, cwd=folder, env=environment, check=True)
    return json.loads(report.read_text())


@pytest.mark.starts_ray
@pytest.mark.parametrize("case", ["product", "tests", "benchmarks", "tpu"])
@pytest.mark.long_cases("benchmarks")
def test_engines_stay_on_loopback_and_leave_the_home_alone(case: str, tmp_path: Path) -> None:
    if case in ("tests", "benchmarks"):
        require("redis")
    seen, home = run_sealed(case, tmp_path), tmp_path / "home"
    assert seen["destinations"] == [], seen
    assert seen["lookups_without_route"] == 0, seen
    assert seen["listening"]
    assert set(seen["listening"]) <= LOOPBACK
    assert set(seen["homes"]) == {str(home)}
    assert list(home.iterdir()) == []


@pytest.mark.starts_ray
@pytest.mark.timeout(600)
@pytest.mark.parametrize("case", ["example", pytest.param("ray_libraries", marks=pytest.mark.long)])
@pytest.mark.long
def test_whole_programs_run_as_drivers_and_stay_on_loopback(case: str, tmp_path: Path) -> None:
    require("redis")
    seen = run_sealed(case, tmp_path)
    assert (seen["destinations"], seen["lookups_without_route"]) == ([], 0), seen
    assert set(seen["listening"]) <= LOOPBACK


def test_the_namespace_notices_a_careless_program(tmp_path: Path) -> None:
    seen = run_sealed("careless", tmp_path)
    assert seen["listening"] == seen["destinations"] == ["10.199.9.1"]
    assert seen["lookups_without_route"] == 1


@pytest.mark.parametrize(
    ("before", "words"),
    [
        ("import ray", "call `confine` before Ray is imported"),
        (
            "os.environ |= ray_local.ENVIRONMENT; import ray; del ray._private.node.Node.start_api_server",
            "this release of Ray has no start_api_server",
        ),
    ],
)
def test_a_ray_that_cannot_be_confined_is_refused(before: str, words: str) -> None:
    program = (
        f"import os; from isthmus_bridge.engines.ray import local as ray_local; {before}; ray_local.confine()"
    )
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RAY_")}
    done = subprocess.run(
        [sys.executable, "-c", program], env=environment, capture_output=True, text=True, check=False
    )
    assert words in done.stderr
