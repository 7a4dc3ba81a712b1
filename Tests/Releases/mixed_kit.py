"""Starts schedulers, workers and mixed_program.py of today, or of a release."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tarfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import BINARY, ROOT, Cluster
from pickled_names import NAMED_BY_TEXT, PICKLED
from stored_kit import STORED

NEWEST = "d2b41e2a"
#: Its Python packages are stored, because a clone may lack the history.
ARCHIVE = STORED / NEWEST / "packages.tar.xz"
#: The sources of a release with their quick build, which dev/release.sh makes.
CHECKOUT = os.environ.get("ISTHMUS_TEST_RELEASE")
#: A quick build has no graph kernels, so both sides use today's. They refuse a package of another version.
KERNELS = ROOT / ".build/release/libisthmus-kernels.so"
PROGRAM = Path(__file__).with_name("mixed_program.py")


@dataclass(frozen=True)
class Installation:
    """The Python packages and the programs that a machine has."""

    name: str
    sources: Path
    binary: Path

    def environment(self, *folders: Path) -> dict[str, str]:
        """`PYTHONPATH` comes before the installed packages, which are today's."""
        path = [self.sources / "python/src", self.sources / "bridge/src", *folders]
        return {
            "PYTHONPATH": os.pathsep.join(map(str, path)),
            "ISTHMUS_BINARY": str(self.binary),
            "ISTHMUS_BRIDGE": str(self.sources / "bridge/src/isthmus_bridge"),
            "ISTHMUS_KERNELS": str(KERNELS),
        }


TODAY = Installation("new", ROOT, BINARY)


def release(folder: Path) -> Installation:
    """The built checkout. Without one, the stored packages in the folder, with today's programs."""
    if CHECKOUT:
        return Installation("old", Path(CHECKOUT), Path(CHECKOUT, ".build/quick/debug/isthmus-local"))
    with tarfile.open(ARCHIVE) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)
    return Installation("old", folder, TODAY.binary)


def pickled_names() -> list[str]:
    """Each `module:name` that the release's record says a pickle can contain."""
    record = STORED.with_name("surfaces") / f"{NEWEST}.txt"
    names = re.findall(r"^pickle ([\w.]+):([\w.]+)", record.read_text(), re.MULTILINE)
    return [
        f"{module}:{name}"
        for module, name in names
        if name in PICKLED.get(module, "").split() or name not in NAMED_BY_TEXT.get(module, "").split()
    ]


def start_scheduler(cluster: Cluster, installation: Installation) -> None:
    cluster.start("scheduler", "scheduler", "--directory", str(cluster.directory), binary=installation.binary)
    cluster.ready("scheduler")


def start_worker(cluster: Cluster, installation: Installation, modules: Path, swift: Installation) -> None:
    """It can import `modules`, and has the Swift functions of `swift`.

    It has one slot, because each executor takes seconds to import the libraries.
    """
    name = installation.name
    cluster.environment = installation.environment(modules) | {"WORKER_NAME": name}
    cluster.start(
        name,
        *("worker", "--connect", cluster.address, "--slots", "1", "--python", sys.executable),
        *("--name", name, "--label", f"release={name}"),
        *("--swift", str(swift.binary.with_name("DemoFunctions"))),
        binary=installation.binary,
    )
    cluster.ready(name)


class Program:
    """mixed_program.py as a client of the cluster. One process serves all tests, unless it has ended."""

    def __init__(self, cluster: Cluster, installation: Installation, modules: Path) -> None:
        self.cluster, self.installation, self._modules = cluster, installation, modules
        self._name = f"{installation.name}-client"
        self._process: subprocess.Popen[str] | None = None

    def _start(self) -> subprocess.Popen[str]:
        with (self.cluster.directory / f"{self._name}.log").open("a") as log:
            return subprocess.Popen(
                [sys.executable, PROGRAM, self.cluster.address],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                cwd=self.cluster.directory,
                env=os.environ | self.installation.environment(self._modules),
            )

    def run(self, step: str, first: str, second: str, *arguments: str) -> Any:
        """The value of a step, whose tasks run on the workers with these two names."""
        self._process = self._process or self._start()
        print(json.dumps([step, first, second, *arguments]), file=self._process.stdin, flush=True)
        if line := self._process.stdout.readline():
            answer = json.loads(line)
        else:
            self.close()
            answer = {"error": "The program has ended."}
        if "error" in answer:
            logs = [f"{name}.log:\n{self.cluster.log(name)}" for name in {self._name, first, second}]
            print(*logs, sep="\n")
            pytest.fail(answer["error"], pytrace=False)
        return answer["value"]

    def close(self) -> None:
        if self._process:
            with self._process as process:
                process.kill()
            self._process = None
