"""Keeps the driver worker of a backend running, once it may be needed."""

from __future__ import annotations

import argparse
import logging
import math
import os
import sys
import time
from typing import Final

from isthmus_bridge.backends.base import Backend
from isthmus_bridge.drivers.limits import SLOTS_VARIABLE
from isthmus_bridge.drivers.supervisor import Supervisor

from . import limits

_logger: Final = logging.getLogger("isthmus.backend")


class DriverWorker:
    """`asked` has the arguments of `isthmus.backend_worker`."""

    def __init__(self, asked: argparse.Namespace, backend: Backend) -> None:
        engine, _, place = asked.address.partition("?")[0].partition(":")
        self._supervisor = Supervisor(engine, owns_engine=not place)
        self._backend, self._schedulers, self._problem = backend, asked.scheduler, ""
        self._start_at = math.inf
        given = list(asked.worker_command)
        self._command = given or [sys.executable, "-m", "isthmus", "worker"]
        self._command += ["--keys", asked.keys] if asked.keys else []
        self._command += [f"--label={label}" for label in asked.label]
        timeouts = [word.partition("=")[2] for word in given if word.startswith("--drain-timeout=")]
        self.drain_seconds = float(timeouts[0]) if timeouts else limits.DRAIN_SECONDS
        """The `--drain-timeout` of the process that has started this one."""

    def drain(self) -> bool:
        """Let running drivers finish. Returns whether some may still need the engine."""
        return self._supervisor.drain()

    def stop(self) -> None:
        """Stop the drivers at once. They run again elsewhere, as after the loss of any worker."""
        self._supervisor.stop()

    def keep_running(self, leader: str) -> None:
        """Call it often while the engine is ready and the scheduler at `leader` has welcomed the backend."""
        if leader not in self._schedulers:
            # The backend has learnt this one by gossip.
            self._schedulers = leader
        try:
            variables = self._backend.driver_environment()
            self._supervisor.keep_running([*self._command, "--connect", self._schedulers], variables)
        except Exception as error:
            # The backend's own calls must go on.
            if repr(error) != self._problem:
                self._problem = repr(error)
                _logger.warning("the driver worker cannot be started yet: %s", self._problem)

    def keep_running_unasked(self) -> None:
        """Call it often otherwise. Without slots, the backend has no session in which it could be asked.

        An engine whose workers start on demand gets them only once a driver has sent it work.
        """
        if not self._backend.awaits_workers() or os.environ.get(SLOTS_VARIABLE) == "0":
            self._start_at = math.inf
            return
        now = time.monotonic()
        self._start_at = min(self._start_at, now + limits.ENGINE_EMPTY_SECONDS)
        if now >= self._start_at:
            self.keep_running(self._schedulers)
