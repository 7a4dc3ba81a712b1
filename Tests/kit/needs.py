"""A pytest plugin for what tests need and a machine may lack.

A test has the marker `needs("redis")`, and a fixture calls `require("redis")`. Both skip the test if that is
missing, or fail it if ISTHMUS_TEST_ALL is 1. The run ends with a list of what was left out.
"""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest

#: dev/setup.sh puts here all that it provides.
VENV = Path(__file__).resolve().parents[2] / ".venv"
PYTHON_VERSIONS = ("3.10", "3.11", "3.12", "3.13", "3.14")

#: Only the reason of a skip gets from a runner of pytest-xdist to the process that prints the list.
_REASON = "this machine lacks "
_NOT_COLLECTED = pytest.StashKey[set[str]]()
_RETRY = "run `dev/setup.sh --retry`"


class Need(NamedTuple):
    """How to find out whether something is there, and how to get it."""

    probe: Callable[[], object]
    remedy: str


def _works(*command: str | Path) -> bool:
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError:
        return False
    return done.returncode == 0


def _programs(package: str, *names: str) -> Need:
    return Need(lambda: all(map(shutil.which, names)), f"install {package}")


def _files(pattern: str, remedy: str) -> Need:
    return Need(lambda: any(VENV.glob(pattern)), remedy)


def _slurm_works() -> bool:
    """Unpacking it does not bring the libraries that it is linked with."""
    return any(
        _works("env", f"LD_LIBRARY_PATH={plugin.parent}", daemon, "-V")
        for plugin in VENV.glob("slurm/usr/lib/*/slurm-wlm/auth_none.so")
        for daemon in VENV.glob("slurm/usr/sbin/slurmd*")
    )


NEEDS = {
    "chromium": Need(
        lambda: _works(shutil.which("chromium") or "chromium-browser", "--version"), "install chromium"
    ),
    "conda": _files("conda/bin/python", f"install micromamba, mamba or conda, and {_RETRY}"),
    "cpython-tests": _files(
        "pythons/*/.has-tests", "install a Python that has its package `test`, for example with pyenv"
    ),
    "gpu": Need(
        lambda: _works(sys.executable, "-c", "import torch; assert torch.cuda.is_available()"),
        "use a machine with an NVIDIA GPU, and install PyTorch for CUDA",
    ),
    "iproute2": _programs("iproute2, which Fedora calls iproute and iproute-tc", "ip", "ss", "tc"),
    "ipv6": Need(
        lambda: _works("grep", "-qw", "lo", "/proc/net/if_inet6"), "enable IPv6 on the loopback device"
    ),
    "jupyter": _files("jupyter/jupyter_server_proxy", _RETRY),
    "machines": Need(
        lambda: _works("unshare", "-rmnuipTf", "--mount-proc", "hostname", "other"),
        "use Linux 5.6 or later, with user namespaces (`unshare -rmnuipTf --mount-proc true`)",
    ),
    # Ubuntu lets a user make a namespace, but do nothing in it.
    "namespaces": Need(
        lambda: _works("unshare", "-rmn", "mount", "-t", "tmpfs", "none", "/tmp"),
        "use a machine or container that allows user namespaces (`unshare -rmn true`)",
    ),
    "nftables": _programs("nftables", "nft"),
    "nginx": Need(lambda: _works(VENV / "nginx/usr/sbin/nginx", "-v"), f"install nginx, and {_RETRY}"),
    "openssl": _programs("openssl", "openssl"),
    "prometheus": Need(
        lambda: all((VENV / "prometheus/usr/bin" / name).exists() for name in ("prometheus", "promtool")),
        f"put prometheus and promtool on the PATH, or run `apt-get update`; then {_RETRY}",
    ),
    "redis": Need(
        (VENV / "bin/redis-server").exists,
        "install Redis 7 or later, for example Debian's redis-tools or conda-forge's redis-server",
    ),
    "root": Need(lambda: os.geteuid() == 0, "run the tests as root"),
    "shellcheck": _programs("shellcheck", "shellcheck"),
    "site": Need((VENV.parent / ".build/site/index.html").exists, "run `make docs`"),
    "slurm": Need(_slurm_works, f"on Debian or Ubuntu, install libhwloc15 and libnuma1, and {_RETRY}"),
    "system-python": _files(
        "pythons/system/.complete", "install /usr/bin/python3 with its shared library (Debian: python3-dev)"
    ),
    "systemd": _programs("systemd, which need not run", "systemd-analyze"),
    "torch": _files("torch/torch", f"set PIP_EXTRA_INDEX_URL to PyTorch's index of CPU builds, and {_RETRY}"),
    "wrk": _programs("wrk", "wrk"),
    **{
        f"python{version}": _files(
            f"pythons/[!_]*/lib/python{version}",
            f"put python{version} on the PATH, or run `pyenv install {version}`",
        )
        for version in PYTHON_VERSIONS
    },
}
#: What the suite of this run must do without, also on a machine that has it.
WITHHELD: set[str] = set()


@functools.cache
def has(name: str) -> bool:
    """Whether this machine has what `NEEDS` calls so."""
    return bool(NEEDS[name].probe())


def require(*names: str) -> None:
    """End the current test unless this machine has all of these."""
    __tracebackhide__ = True
    if withheld := ", ".join(name for name in names if name in WITHHELD):
        pytest.fail(f"`make test` does not install {withheld}: add `@pytest.mark.full`", pytrace=False)
    missing = [name for name in dict.fromkeys(names) if not has(name)]
    if not missing:
        return
    reason = f"{_REASON}{', '.join(missing)}: {'; '.join(NEEDS[name].remedy for name in missing)}"
    if os.environ.get("ISTHMUS_TEST_ALL") == "1":
        pytest.fail(f"ISTHMUS_TEST_ALL is set, but {reason}", pytrace=False)
    pytest.skip(reason)


def leave_out(config: pytest.Config, line: str) -> None:
    """Add a line to the list, for tests that are not even skipped."""
    lines = config.stash.setdefault(_NOT_COLLECTED, set())
    lines.add(line)
    if hasattr(config, "workeroutput"):
        config.workeroutput["left_out"] = sorted(lines)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node) -> None:
    """Under pytest-xdist, only the runners collect tests."""
    for line in getattr(node, "workeroutput", {}).get("left_out", ()):
        leave_out(node.config, line)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", f"needs(*names): left out without these, of: {', '.join(NEEDS)}")
    # Debian has nft and tc there, and gives only root these folders.
    os.environ["PATH"] = os.pathsep.join(dict.fromkeys([*os.get_exec_path(), "/usr/sbin", "/sbin"]))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    require(*(name for marker in item.iter_markers("needs") for name in marker.args))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter):
    """A wrapper, so that the list comes after pytest's own summaries."""
    yield
    if hasattr(terminalreporter.config, "workerinput"):
        return
    counts: Counter[str] = Counter()
    for report in terminalreporter.stats.get("skipped", []):
        if names := report.longrepr[2].partition(_REASON)[2].partition(":")[0]:
            counts.update(names.split(", "))
    text = "".join(
        f"{name} ({count} {'test' if count == 1 else 'tests'}): {NEEDS[name].remedy}\n"
        for name, count in sorted(counts.items())
    )
    text += "".join(f"{line}\n" for line in sorted(terminalreporter.config.stash.get(_NOT_COLLECTED, ())))
    if not text:
        return
    terminalreporter.section("left out, and how to get it", yellow=True)
    terminalreporter.write(text)
    if path := os.environ.get("ISTHMUS_LEFT_OUT"):
        with open(path, "a") as file:
            file.write(text)
