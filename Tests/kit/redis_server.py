"""A real Redis server on the loopback address, which a test can kill and start again."""

from __future__ import annotations

import contextlib
import functools
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import redis

from kit.cluster import eventually, library_of
from kit.needs import require
from kit.ports import free_port


@functools.cache
def _quick_disk() -> tuple[tempfile.TemporaryDirectory[str], str]:
    """A library with which Redis waits for no disk, whose pauses would end the short leases of tests."""
    folder = tempfile.TemporaryDirectory(prefix="isthmus-test-")
    return folder, library_of("no_sync", Path(folder.name))


class RedisServer:
    def __init__(self, folder: Path, *options: str) -> None:
        require("redis")
        self.port = free_port()
        self.url = f"redis://127.0.0.1:{self.port}"
        self._folder = folder
        self._options = ["--save", "", "--appendonly", "yes", "--appendfsync", "always", *options]
        self.start()

    def start(self) -> None:
        program, log = Path(sys.executable).with_name("redis-server"), self._folder / "redis.out"
        log.write_text("")
        address = ["--bind", "127.0.0.1", "--port", str(self.port), "--logfile", str(log)]
        variables = os.environ | {"LD_PRELOAD": _quick_disk()[1]}
        self._process = subprocess.Popen([program, *address, *self._options], cwd=self._folder, env=variables)
        eventually(lambda: "Ready to accept" in log.read_text(), "Redis is ready")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def plain(self, **options) -> contextlib.closing[redis.Redis]:
        """A client that knows nothing of Isthmus."""
        return contextlib.closing(redis.Redis("127.0.0.1", self.port, **options))

    def __enter__(self):
        return self

    def __exit__(self, *_) -> None:
        self.kill()
