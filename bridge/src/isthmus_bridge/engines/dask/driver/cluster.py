"""The `cluster` of a driver's `Client()`: the interface of `LocalCluster` for the Dask that it has joined."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import distributed
from distributed.core import ConnectionPool
from distributed.deploy import Cluster
from distributed.objects import SchedulerInfo
from distributed.utils import NoOpAwaitable

from isthmus_bridge.engines.dask.driver.parcel import loaded
from isthmus_bridge.engines.dask.driver.session import Session

__all__ = ["Engine"]


class _Server(SimpleNamespace):
    """Describes a scheduler or worker, which a real `LocalCluster` has in its own process."""

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f"this driver joins the Dask of its cluster, whose servers are not in this process, so it has no "
            f"{name} of them: use Client.run, Client.run_on_scheduler or Client.scheduler_info"
        )


class Engine(distributed.LocalCluster):  # type: ignore[misc]
    """It starts and stops nothing. `Client` passes the `session` that it has made."""

    _supports_scaling, _name = False, "LocalCluster"
    processes = shutdown_on_close = True
    shutdown_scheduler = False
    status: Any

    def __init__(self, *, session: Session, asynchronous: bool, loop: Any) -> None:
        self._session = session
        self.security, self._pool = session.security, None
        Cluster.__init__(self, asynchronous, loop)
        self.scheduler_spec, self.new_spec = dict[str, Any](), dict[str, Any]()
        self._instances.add(self)
        if not self.called_from_running_loop:
            self._loop_runner.start()
            self.sync(self._start)

    async def _start(self) -> Engine:
        if self.status == distributed.Status.created:
            self._pool = pool = await ConnectionPool(
                connection_args=self.security.get_connection_args("client")
            )
            self.scheduler_comm = pool(self.scheduler_address)
            await self._look()
            self.status = distributed.Status.running
        return self

    async def _look(self) -> None:
        self._info = SchedulerInfo(await self.scheduler_comm.identity(n_workers=-1))

    async def _close(self) -> None:
        self.status = distributed.Status.closed
        for callback in self.periodic_callbacks.values():
            callback.stop()
        if self._pool is not None:
            await self._pool.close()

    def __await__(self) -> Any:
        return self._start().__await__()

    async def __aenter__(self) -> Any:
        return await self._start()

    def __del__(self) -> None:
        """There is nothing that the program has forgotten to stop."""

    @property
    def scheduler_address(self) -> str:
        """See `LocalCluster`."""
        return str(self._session.engine["address"])

    @property
    def dashboard_link(self) -> str:
        """Empty without a dashboard."""
        return str(self._session.engine["dashboard"])

    @property
    def scheduler_info(self) -> Any:
        """Asynchronous code cannot wait here, and so gets the last answer."""
        if self.status == distributed.Status.running and not self.asynchronous:
            self.sync(self._look)
        return self._info

    @scheduler_info.setter
    def scheduler_info(self, info: Any) -> None:
        self._info = info

    @property
    def workers(self) -> dict[Any, _Server]:
        """By name."""
        return {
            one["name"]: _Server(**one | {"address": one["nanny"] or address, "worker_address": address})
            for address, one in self.scheduler_info["workers"].items()
        }

    @property
    def worker_spec(self) -> dict[Any, Any]:
        """By name."""
        return {
            name: {
                "cls": distributed.Nanny,
                "options": {"nthreads": one.nthreads, "memory_limit": one.memory_limit},
            }
            for name, one in self.workers.items()
        }

    @property
    def scheduler(self) -> _Server:
        """Its address and its workers."""
        workers = {one.worker_address: one for one in self.workers.values()}
        return _Server(**{**self._info, "address": self.scheduler_address, "workers": workers})

    def wait_for_workers(self, n_workers: int, timeout: float | None = None) -> Any:
        """A Dask that Isthmus has started gets no further workers."""
        present = max(len(self.scheduler_info["workers"]), 1)
        if self._session.engine["is_own"] and isinstance(n_workers, int) and n_workers > present:
            loaded("link", "warn")(f"it has {present} workers, and does not wait for {n_workers}")
            n_workers = present
        return super().wait_for_workers(n_workers, timeout)

    def scale(self, *_: Any, **__: Any) -> Any:
        """The size of the engine is not a matter of one driver."""
        loaded("link", "warn")("scale and adapt are ignored")
        return NoOpAwaitable()

    scale_up = scale_down = scale

    def adapt(self, *_: Any, **settings: Any) -> Any:
        """See `scale`."""
        loaded("link", "warn")("scale and adapt are ignored")
        return SimpleNamespace(**settings, stop=lambda *_, **__: None)

    def new_worker_spec(self) -> Any:
        """See `scale`."""
        raise NotImplementedError("this driver joins the Dask of its cluster, so it cannot add workers")
