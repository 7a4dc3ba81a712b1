"""dev/setup.sh in a copy of the repository, with a PATH of its own and a pip that only notes its calls."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from client_support import ROOT
from kit.interpreters import too_new_python
from kit.needs import VENV

TOOLS = ("bash", "dirname", "env", "find", "git", "grep", "ln", "mkdir", "mktemp", "readlink", "rm", "sed")
PIP = """
import os, sys
print("pip", *sys.argv[1:], file=open(os.environ["CALLS"], "a"), flush=True)
if sys.argv[-1].startswith("torch"):
    sys.exit(1)
if "--target" in sys.argv:
    for package in ("/cloudpickle", "/jupyter_server_proxy"):
        os.makedirs(sys.argv[sys.argv.index("--target") + 1] + package)
"""
#: The real one takes seconds to install pip.
ENSUREPIP = """
import pathlib, venv
venv.EnvBuilder._setup_pip = lambda _, context: pathlib.Path(context.bin_path, "pip").touch()
"""


class Machine:
    """It has what the build needs, an ordinary user, and no package manager."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.venv = folder, folder / ".venv"
        for name in ("bin", "dev", "include/openssl", "modules", "python/scripts"):
            (folder / name).mkdir(parents=True)
        for name in (
            "setup.sh",
            "setup-tests.sh",
            "unpack-slurm.sh",
            "requirements.txt",
            "requirements-quick.txt",
        ):
            shutil.copy(ROOT / "dev" / name, folder / "dev")
        for name in ("pyproject.toml", "python/pyproject.toml", "python/hatch_build.py"):
            (folder / name).touch()
        for name in (*TOOLS, "touch", "xargs", "echo", "true"):
            (folder / "bin" / name).symlink_to(str(shutil.which(name)))
        (folder / "modules/pip.py").write_text(PIP)
        (folder / "modules/sitecustomize.py").write_text(ENSUREPIP)
        (folder / "modules/packaging").symlink_to(Path(pytest.__file__).parents[1] / "packaging")
        self.program("clang", f'PATH="{os.environ["PATH"]}" exec clang -I include "$@"')
        self.program("swift", "echo Swift version 6.3.1")
        self.program("id", "echo 1000")

    def program(self, name: str, text: str) -> None:
        path = self.folder / "bin" / name
        path.write_text(f'#!/bin/sh\necho {name} "$@" >>"$CALLS"\n{text}\n')
        path.chmod(0o755)

    def remove_header(self, name: str) -> None:
        (self.folder / "include" / name).write_text("#error it is not installed\n")

    def setup(self, *options: str, status: int = 0, python: str | Path = sys.executable) -> str:
        (self.folder / "calls").write_text("")
        paths = {"PATH": "bin", "PYTHONPATH": "modules", "CALLS": "calls", "PYENV_ROOT": "pyenv"}
        variables = {name: value for name, value in os.environ.items() if not name.startswith("ISTHMUS_")}
        variables |= {name: str(self.folder / path) for name, path in paths.items()}
        done = subprocess.run(
            [self.folder / "dev/setup.sh", *options],
            env=variables | {"PYTHON": str(python)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def calls(self, name: str) -> list[str]:
        """Those of the last setup."""
        return [line for line in (self.folder / "calls").read_text().splitlines() if line.startswith(name)]


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def test_it_needs_no_package_manager_and_repeats_nothing_unasked(machine: Machine) -> None:
    assert "Going on without PyTorch" in machine.setup("--tests")
    assert list(machine.venv.glob(f"pythons/*/lib/python3.{sys.version_info.minor}"))
    assert (machine.setup("--tests"), machine.calls("pip")) == ("", [])
    assert (machine.setup("--quick-tests"), machine.calls("pip")) == ("", [])
    machine.setup("--retry")
    assert ["torch==" in call for call in machine.calls("pip")] == [True]


def test_the_quick_tests_get_only_their_packages_and_redis(machine: Machine) -> None:
    machine.program("id", "echo 0")
    machine.program("apt-get", "")
    machine.setup("--quick-tests")
    assert machine.calls("apt-get install") == ["apt-get install -y -qq redis-tools"]
    assert [call.split()[-1] for call in machine.calls("pip")] == ["./python", "dev/requirements-quick.txt"]
    assert all("--constraint" in call for call in machine.calls("pip"))
    machine.program("redis-check-rdb", "echo Redis server v=7.0.15")
    assert (machine.setup("--quick-tests"), machine.calls("pip")) == ("", [])
    assert (machine.venv / "bin/redis-server").exists()
    (machine.folder / "dev/requirements.txt").write_text("numpy==9\n")
    machine.setup("--quick-tests")
    assert (machine.venv / "constraints.txt").read_text() == "numpy==9\n"


def test_each_package_of_the_quick_tests_is_pinned() -> None:
    pinned = {line.partition("==")[0] for line in (ROOT / "dev/requirements.txt").read_text().splitlines()}
    lines = (ROOT / "dev/requirements-quick.txt").read_text().splitlines()
    assert {line for line in lines if not line.startswith("#")} <= pinned


@pytest.mark.parametrize(
    "command",
    [
        "apt-get install libzmq3-dev libssl-dev",
        "dnf install zeromq-devel openssl-devel",
        "pacman -S zeromq openssl",
        "zypper install zeromq-devel libopenssl-devel",
        "conda install -c conda-forge zeromq openssl",
    ],
)
def test_a_missing_library_is_named_with_its_command(machine: Machine, command: str) -> None:
    manager = command.partition(" ")[0]
    machine.program(manager, "exit 1")
    machine.remove_header("zmq.h")
    machine.remove_header("openssl/evp.h")
    assert f"{command}\n" in machine.setup(status=1)
    assert not machine.calls(manager)
    assert not machine.venv.exists()


def test_the_static_libstdcxx_is_asked_for_before_the_build(machine: Machine) -> None:
    machine.program("apt-get", "exit 1")
    machine.program("clang", 'case "$*" in *-l:libstdc++.a*) exit 1 ;; esac')
    message = machine.setup(status=1)
    assert "apt-get install g++\n" in message
    assert "conda" not in message


def test_no_password_is_asked_for_what_is_optional(machine: Machine) -> None:
    for name in ("sudo", "apt-get", "dpkg", "dpkg-deb"):
        machine.program(name, "exit 1")
    assert "Going on without slurm" in machine.setup("--tests")
    assert set(machine.calls("sudo")) == {"sudo -n true"}


def test_root_gets_each_package_that_exists(machine: Machine) -> None:
    machine.remove_header("zmq.h")
    machine.program("id", "echo 0")
    machine.program("apt-get", 'case "$*" in *libzmq3-dev) rm include/zmq.h ;; *chromium*) exit 100 ;; esac')
    assert "Going on without chromium" in machine.setup("--tests")
    calls = machine.calls("apt-get")
    assert calls[:2] == ["apt-get update -qq", "apt-get install -y -qq libzmq3-dev"]
    assert "apt-get install -y -qq shellcheck" in calls


@pytest.mark.parametrize(("version", "is_used"), [("6.2.7", False), ("7.0.15", True), ("10.0.1", True)])
def test_a_redis_on_the_path_is_used_unless_it_is_old(machine: Machine, version: str, is_used: bool) -> None:
    machine.program("redis-server", f"echo Redis server v={version}")
    machine.setup("--tests")
    assert (machine.venv / "bin/redis-server").exists() == is_used


@pytest.mark.parametrize(
    ("answer", "words"), [("Swift version 5.10.1", "5.10 is too old"), ("swiftclient 4.1", "not a working")]
)
def test_another_swift_is_refused(machine: Machine, answer: str, words: str) -> None:
    machine.program("swift", f"echo {answer}")
    assert words in machine.setup(status=1)


def test_python_3_15_is_refused_by_name(machine: Machine) -> None:
    assert "CPython 3.10 to 3.14 is required" in machine.setup(
        python=too_new_python(machine.folder), status=1
    )
    assert not machine.venv.exists()


def test_a_python_that_does_not_exist_is_named(machine: Machine) -> None:
    assert "python9 cannot run tasks" in machine.setup(python="python9", status=1)


@pytest.mark.needs("conda")
def test_the_python_of_conda_is_accepted(machine: Machine) -> None:
    machine.setup(python=VENV / "conda/bin/python")
    assert (machine.venv / "bin/python").samefile(VENV / "conda/bin/python")
