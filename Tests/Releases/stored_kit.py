"""Where the stored states are, and a Redis server that loads and saves a dump."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kit.cluster import BINARY, DEADLINE_SECONDS, Cluster, eventually
from kit.needs import require
from kit.ports import free_port
from kit.state import lines

import isthmus

STORED = Path(__file__).with_name("stored")
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"
#: Both have the same tasks. A store has one format for its snapshot, and one for the commits after it.
BATCHES = ["in-the-snapshot", "in-the-log"]
#: The tasks of each batch when it is stored.
FINISHED, PENDING = 19, 16
SWIFT_FUNCTIONS = "--swift", str(BINARY.with_name("TestFunctions"))


def title(path: Path) -> str:
    return str(path.relative_to(STORED))


def private_copy(stored: Path, target: Path) -> Path:
    """Git does not keep modes, and keys that others can read or state that they can write are refused."""
    shutil.copytree(stored, target)
    for path in (target, *target.rglob("*")):
        path.chmod(0o700 if path.is_dir() else 0o600)
    return target


def printed_by(script: str, folder: Path, *arguments: str | Path) -> str:
    """Run one of the user's scripts in the folder."""
    command = [sys.executable, STORED.with_name(script), *arguments]
    return subprocess.check_output(command, cwd=folder, text=True, timeout=DEADLINE_SECONDS)


def open_shop(parent: Path) -> Path:
    """A new working directory with stored_steps.py as a module and as `program.py`."""
    shop = parent / "shop"
    shop.mkdir()
    for name in ("stored_steps.py", "program.py"):
        shutil.copy(STORED.with_name("stored_steps.py"), shop / name)
    (shop / "TestFunctions").symlink_to(SWIFT_FUNCTIONS[1])
    return shop


def drawn_in_swift(client: isthmus.Client, folder: Path) -> isthmus.Future[list[int]]:
    """A cached call of a Swift function whose result is random."""
    return client.options(cache=folder).submit(isthmus.swift("draw"), {"a": 1}, 3)


def scaling_options(cluster: Cluster) -> tuple[str, str]:
    """The stored file is a dry run, so the programs of Slurm only have to exist."""
    for program in ("sbatch", "scancel", "squeue"):
        (cluster.directory / program).touch(0o700)
    cluster.environment["PATH"] = f"{cluster.directory}:{os.environ['PATH']}"
    return "--autoscale", str(STORED / "scaling-1.toml")


@contextlib.contextmanager
def restored(cluster: Cluster, state: Path, store: str) -> Iterator[None]:
    """Run a scheduler that goes on from a copy of the state. The store is `journal`, `backup` or `redis`."""
    folder = cluster.directory
    with contextlib.ExitStack() as stack:
        if store == "redis":
            shutil.copy(state / "dump.rdb", folder)
            address = stack.enter_context(redis_server(folder))
        else:
            address = str(private_copy(state / store, folder / "state"))
        stack.callback(cluster.stop_everything)
        # The results of batches would otherwise be dropped 30 days after they were recorded.
        cluster.scheduler("--state", address, "--results-expiry", "never")
        yield


@contextlib.contextmanager
def temporary_cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="isthmus-test-") as folder:
        cluster = Cluster(Path(folder))
        try:
            yield cluster
        finally:
            cluster.stop_everything()


@contextlib.contextmanager
def redis_server(folder: Path) -> Iterator[str]:
    """The address of a server whose dump is `dump.rdb` in the folder."""
    require("redis")
    import redis

    port, log = free_port(), folder / "redis.log"
    command = [
        str(Path(sys.executable).with_name("redis-server")),
        "--port",
        str(port),
        "--bind",
        "127.0.0.1",
    ]
    # Without compression, a dump can be searched for names and paths.
    command += ["--save", "", "--rdbcompression", "no", "--appendfsync", "always", "--logfile", str(log)]
    with subprocess.Popen(command, cwd=folder) as server:
        try:
            eventually(lambda: "Ready" in lines(log), "Redis is ready")
            # A server that starts with this setting ignores its dump.
            with contextlib.closing(redis.Redis("127.0.0.1", port)) as plain:
                plain.config_set("appendonly", "yes")
            yield f"redis://127.0.0.1:{port}"
        finally:
            server.kill()
