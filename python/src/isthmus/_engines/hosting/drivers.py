"""Serves the drivers of a hosting engine: starts their worker, and lends them the cpus of the nodes."""

from __future__ import annotations

from isthmus_bridge.drivers.supervisor import Supervisor

from .pool import Pool


class Drivers:
    """`worker` is the command of the driver worker; empty if another pool of this engine starts it."""

    def __init__(self, pool: Pool, worker: list[str]) -> None:
        self._pool, self._worker = pool, worker
        self._supervisor = Supervisor(pool.settings["address"].partition(":")[0])
        self._variables = pool.driver_environment()
        self._is_lending = False

    def tend(self) -> None:
        """Call it several times a second."""
        if self._worker:
            self._supervisor.keep_running(self._worker, self._variables)
        if self._supervisor.has_drivers() != self._is_lending:
            self._pool.lend_cpus(not self._is_lending)
            self._is_lending = not self._is_lending
