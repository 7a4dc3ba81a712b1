"""Where the stored states are, and a Redis server that loads and saves a dump."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from kit.cluster import eventually
from kit.ports import free_port
from kit.state import lines

STORED = Path(__file__).with_name("stored")
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"
#: Both have the same tasks. A store has one format for its snapshot, and one for the commits after it.
BATCHES = ["in-the-snapshot", "in-the-log"]
#: The tasks of each batch when it is stored.
FINISHED, PENDING = 19, 16


@contextlib.contextmanager
def redis_server(folder: Path) -> Iterator[str]:
    """The address of a server whose dump is `dump.rdb` in the folder."""
    port, log = free_port(), folder / "redis.log"
    command = [
        str(Path(sys.executable).with_name("redis-server")),
        "--port",
        str(port),
        "--bind",
        "127.0.0.1",
    ]
    # Without compression, a dump can be searched for names and paths.
    command += ["--save", "", "--rdbcompression", "no", "--logfile", str(log)]
    with subprocess.Popen(command, cwd=folder) as server:
        try:
            eventually(lambda: "Ready" in lines(log), "Redis is ready")
            yield f"redis://127.0.0.1:{port}"
        finally:
            server.kill()
