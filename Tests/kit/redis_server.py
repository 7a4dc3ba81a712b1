"""A real Redis server on the loopback address, which a test can kill and start again."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from pathlib import Path

import redis

from kit.cluster import eventually
from kit.needs import require
from kit.ports import free_port


class RedisServer:
    def __init__(self, folder: Path, *options: str) -> None:
        require("redis")
        self.port = free_port()
        self.url = f"redis://127.0.0.1:{self.port}"
        self._folder = folder
        # Without fsync, a write still reaches the kernel before its reply, and so survives a kill.
        self._options = ["--save", "", "--appendonly", "yes", "--appendfsync", "no", *options]
        self.start()

    def start(self) -> None:
        program, log = Path(sys.executable).with_name("redis-server"), self._folder / "redis.out"
        log.write_text("")
        address = ["--bind", "127.0.0.1", "--port", str(self.port), "--logfile", str(log)]
        self._process = subprocess.Popen([program, *address, *self._options], cwd=self._folder)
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
