"""Runs `EmbeddedService` as a user deploys it: far from the checkout, with a Python that has no packages."""

from __future__ import annotations

import contextlib
import os
import queue
import shutil
import subprocess
import sys
import tempfile
import threading

from kit.cluster import DEADLINE_SECONDS, RELEASE, children_of
from kit.needs import VENV

RESOURCES = "isthmus_CEmbedded.resources"
#: SwiftPM's default is the first up to Swift 6.3, and the second from Swift 6.4 on.
BUILD_SYSTEMS = ["native", "swiftbuild"]


def deploy(folder):
    folder.mkdir(exist_ok=True)
    shutil.copy(RELEASE / "EmbeddedService", folder / "server")
    add_resources(folder)
    return folder / "server"


def add_resources(folder):
    """The Python packages are those of the checkout, which may be newer than the build's copy."""
    import isthmus
    import isthmus_bridge

    for package in (isthmus, isthmus_bridge):
        assert (RELEASE / RESOURCES / package.__name__ / "__init__.py").is_file()
        shutil.copytree(
            package.__path__[0], folder / RESOURCES / package.__name__, ignore=shutil.ignore_patterns("bin")
        )


def bare_python(folder, base=sys.executable):
    """It has neither cloudpickle nor pip."""
    subprocess.run([base, "-m", "venv", "--without-pip", folder / "bare"], check=True)
    return folder / "bare/bin/python3"


def machine(folder, python, *wheels):
    """The variables of a machine with only this Python, whose index has what Isthmus fetches."""
    links = [str(VENV / "essentials"), *map(str, wheels)]
    return {
        "PATH": os.defpath,
        "ISTHMUS_PYTHON": str(python),
        "HOME": str(folder),
        "PIP_CONFIG_FILE": os.devnull,
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": " ".join(links),
        "UV_OFFLINE": "1",
        "UV_FIND_LINKS": ",".join(links),
    }


@contextlib.contextmanager
def runtime_folder():
    """The variable for clusters that other tests do not see. Sockets need a shorter path than pytest's."""
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as folder:
        yield {"XDG_RUNTIME_DIR": folder}


class Server:
    def __init__(self, program, folder, variables, prefix=()):
        self._log = folder / "server.log"
        with self._log.open("ab") as log:
            self.process = subprocess.Popen(
                [*prefix, program], env=variables, cwd=folder, text=True, bufsize=1,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
            )  # fmt: skip
        self._lines = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self):
        for line in self.process.stdout:
            self._lines.put(line.rstrip("\n"))
        self._lines.put("the server has ended")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self._reader.join()
        print(self.log)

    @property
    def log(self):
        return self._log.read_text()

    @property
    def cluster(self):
        (child,) = children_of(self.process.pid)
        return child

    def send(self, request):
        self.process.stdin.write(request + "\n")

    def line(self):
        return self._lines.get(timeout=2 * DEADLINE_SECONDS)

    def ask(self, request):
        self.send(request)
        return self.line()

    def status(self):
        return self.process.wait(DEADLINE_SECONDS)
