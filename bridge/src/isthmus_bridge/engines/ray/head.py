"""The process of a Ray cluster that a backend has started."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import time
from pathlib import Path
from typing import TYPE_CHECKING

from isthmus_bridge.backends import folders, following
from isthmus_bridge.engines.ray import local

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["HEAD_ENVIRONMENT", "UV_RUN", "Head"]

START_SECONDS = 60.0
UV_RUN = "RAY_ENABLE_UV_RUN_RUNTIME_ENV"
"""Unless it is 0, a Ray below `uv run` uploads the current folder and installs the project from it."""
HEAD_ENVIRONMENT = {"GRPC_ENABLE_FORK_SUPPORT": "0", UV_RUN: "0"}
"""For `ray start`. Ray forks a server for each client, which gRPC's fork handlers sometimes crash.

The client then waits 40 s before it can try again (https://github.com/ray-project/ray/issues/63202).
"""
_LONGEST_SOCKET = "session_2000-01-01_00-00-00_000000_4194304/sockets/plasma_store"


class Head:
    """Starts a cluster with `slots` cpus."""

    def __init__(self, slots: int) -> None:
        with socket.socket() as one, socket.socket() as other:
            one.bind(("127.0.0.1", 0))
            other.bind(("127.0.0.1", 0))
            own_port, self._port = one.getsockname()[1], other.getsockname()[1]
        self.address = f"127.0.0.1:{self._port}"
        """That of its client server."""
        self.gcs_address = f"127.0.0.1:{own_port}"
        """For drivers on this machine."""
        self._folder = folders.for_sockets(len(_LONGEST_SOCKET))
        command = local.head_command(
            f"--port={own_port}",
            f"--ray-client-server-port={self._port}",
            f"--num-cpus={slots}",
            f"--temp-dir={self._folder.name}",
        )
        environment = {**HEAD_ENVIRONMENT, **os.environ}
        self._errors = Path(self._folder.name, "start.err")
        self._sweeper = folders.sweeper(self._folder.name)
        assert self._sweeper.stdin is not None
        # Ray writes to the folder until it has ended, so its leader keeps the pipe open too.
        pipes = [self._sweeper.stdin.fileno()]
        with self._errors.open("wb") as file:
            self._process = following.start(
                command, env=environment, stdout=subprocess.DEVNULL, stderr=file, pass_fds=pipes
            )

    def wait(self, wait_closed: Callable[[float], bool]) -> str:
        """Wait until it listens. Returns why it does not, or an empty string."""
        until = time.monotonic() + START_SECONDS
        while time.monotonic() < until and not self.has_ended() and not wait_closed(0.1):
            with contextlib.suppress(OSError):
                socket.create_connection(("127.0.0.1", self._port), 1).close()
                return ""
        last = self._errors.read_text(encoding="utf-8", errors="replace").strip().rpartition("\n")[2]
        return f"`ray start` did not succeed ({last})" if last else "`ray start` did not succeed"

    def has_ended(self) -> bool:
        """Whether `ray start` has ended."""
        return self._process.poll() is not None

    def end(self) -> None:
        """End its processes, and remove its files."""
        following.end(self._process)
        if self._sweeper.returncode is None:
            self._sweeper.communicate()
        self._folder.cleanup()
