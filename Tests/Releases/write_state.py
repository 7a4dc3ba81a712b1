"""`python Tests/Releases/write_state.py COMMIT`: let a release store the tasks of stored_program.py.

It writes a journal and a dump of Redis for this version of Python, and key files; see README.md.
"""

from __future__ import annotations

import getpass
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest import mock

from kit.cluster import BINARY, Cluster, eventually
from stored_kit import BATCHES, FINISHED, PYTHON, STORED, redis_server

import isthmus

CHECKOUT = Path(isthmus.__file__).parents[3]
#: The script runs under a name without a folder, and the client gives no name of this machine.
RUN_ANONYMOUSLY = (
    "import platform, sys; platform.node = lambda: 'host'; "
    "exec(compile(sys.stdin.read(), 'stored_program.py', 'exec'))"
)


def fill(cluster: Cluster, state: str) -> None:
    # The executors must import the release too, whatever is installed in this environment.
    cluster.environment["PYTHONPATH"] = os.environ["PYTHONPATH"]
    cluster.scheduler("--state", state, "--unservable-grace", "never")
    cluster.worker()
    client = cluster.client(durability="none")
    for package in ("isthmus", "isthmus_bridge"):
        assert Path(client.submit(eval, f"__import__('{package}').__file__").result()).is_relative_to(
            CHECKOUT
        )
    program = Path(__file__).with_name("stored_program.py").read_text()
    for batch in BATCHES:
        command = [sys.executable, "-c", RUN_ANONYMOUSLY, cluster.address, batch]
        # Dataclasses and named tuples bring functions of the standard library, with their paths.
        home = os.environ | {"PYTHONHOME": "/proc/self/cwd"}
        subprocess.run(command, input=program, text=True, check=True, cwd=sys.base_prefix, env=home)
        eventually(
            lambda: all(each.finished == FINISHED and not each.connected for each in client.batches()),
            "the tasks have ended",
        )
        if batch == "in-the-snapshot":
            force_a_snapshot(cluster)
    client.shutdown()
    # A reader of the state would wait for this worker's return.
    for name in ("worker", "scheduler"):
        cluster.processes[name].terminate()
        assert cluster.processes[name].wait() == 0


def force_a_snapshot(cluster: Cluster) -> None:
    with mock.patch.object(platform, "node", return_value="host"), cluster.client() as client:
        while "snapshot taken" not in cluster.log("scheduler"):
            client.submit(len, bytes(10_000)).result()


def write(target: Path, folder: Path) -> None:
    for store in ("journal", "redis"):
        cluster = Cluster(folder / store)
        cluster.directory.mkdir(mode=0o700)
        try:
            if store == "journal":
                fill(cluster, str(folder / "state"))
                shutil.copytree(folder / "state", target / "journal", ignore=shutil.ignore_patterns("pid"))
            else:
                with redis_server(folder) as address:
                    fill(cluster, address)
                    subprocess.run(["redis-cli", "-u", address, "save"], check=True, capture_output=True)
                shutil.copy(folder / "dump.rdb", target)
        finally:
            cluster.stop_everything()


def check_anonymous(folder: Path) -> None:
    # A name follows that of its field. Alone, a short one would also be found in random bytes.
    words = [f"host{platform.node()}", f"user{getpass.getuser()}"]
    words += [
        Path.home(),
        tempfile.gettempdir(),
        sys.prefix,
        sys.base_prefix,
        CHECKOUT,
        Path(__file__).parent,
    ]
    for path in filter(Path.is_file, folder.rglob("*")):
        for word in words:
            assert os.fsencode(word) not in path.read_bytes(), f"{path} contains {word}"


def main(commit: str) -> None:
    head = subprocess.run(
        ["git", "-C", CHECKOUT, "rev-parse", "HEAD"], check=True, capture_output=True, text=True
    )
    if not head.stdout.startswith(commit) or not BINARY.is_relative_to(CHECKOUT):
        sys.exit(f"Set PYTHONPATH and ISTHMUS_BINARY to the package and the executable of {commit}.")
    target = STORED / commit / PYTHON
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as folder, mock.patch.dict(os.environ, LOGNAME="user"):
        write(target, Path(folder))
    if not (keys := STORED / commit / "keys").exists():
        subprocess.run([BINARY, "keys", "--directory", keys], check=True, capture_output=True)
    check_anonymous(STORED / commit)


if __name__ == "__main__":
    main(sys.argv[1])
