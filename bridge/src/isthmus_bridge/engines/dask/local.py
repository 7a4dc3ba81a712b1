"""Starts a Dask cluster that only this user can reach. It opens no TCP port."""

from __future__ import annotations

from typing import Any

import dask.config
import distributed
from distributed.system import MEMORY_LIMIT

from isthmus_bridge.backends import folders
from isthmus_bridge.engines.dask import sockets

__all__ = ["CLUSTER_DEFAULTS", "Cluster"]

CLUSTER_DEFAULTS = {
    "distributed": {
        "admin": {"tick": {"interval": "500ms"}, "system-monitor": {"disk": False}},
        "worker": {"profile": {"enabled": False}},
    }
}
"""The cluster has no dashboard. To feed one, each process of Dask wakes 150 times per second, even idle."""


class _WithoutHttp:
    def start_http_server(self, *_: Any, **__: Any) -> None:
        """Even without a dashboard, Dask would serve logs and metrics. No option prevents that."""


class _Scheduler(_WithoutHttp, distributed.Scheduler):  # type: ignore[misc]
    pass


class _Worker(_WithoutHttp, distributed.Worker):  # type: ignore[misc]
    """A new process imports this module to unpickle the class, and so learns the transport."""


class Cluster(distributed.SpecCluster):  # type: ignore[misc]
    """Like a `LocalCluster` of `slots` processes with one thread each."""

    def __init__(self, slots: int) -> None:
        self._sockets = folders.for_sockets(sockets.NAME_BYTES_MAX)
        self._sweeper = folders.sweeper(self._sockets.name)
        dask.config.update_defaults(CLUSTER_DEFAULTS)
        dask.config.set({sockets.FOLDER: self._sockets.name})
        place = {"protocol": sockets.SCHEME, "host": sockets.HOST, "dashboard": False}
        scheduler = {**place, "port": 0, "allowed_failures": 0}
        worker = {
            **place,
            "worker_class": _Worker,
            "nthreads": 1,
            "memory_limit": MEMORY_LIMIT // slots,
            "silence_logs": 50,
        }
        super().__init__(
            scheduler={"cls": _Scheduler, "options": scheduler},
            workers={index: {"cls": distributed.Nanny, "options": worker} for index in range(slots)},
            silence_logs=50,
        )

    def close(self, timeout: float | None = None) -> Any:
        """End the processes, and remove their sockets."""
        try:
            return super().close(timeout)
        finally:
            if self._sweeper.returncode is None:
                self._sweeper.communicate()
            self._sockets.cleanup()
