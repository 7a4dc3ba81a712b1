"""Adapts `distributed` in a process of a driver.

One rule decides: a `Client` joins the cluster's Dask if it names no other scheduler, and its arguments at
most size the cluster that it would start. All else is plain Dask, such as a `LocalCluster`, another address,
or a collection that is computed without a client.
"""

from __future__ import annotations

import atexit
import functools
import inspect
import os
from typing import TYPE_CHECKING, Any, Final

import dask.config
import distributed

from isthmus_bridge.drivers import current
from isthmus_bridge.engines.dask.driver import parcel
from isthmus_bridge.engines.dask.driver import session as dask_session
from isthmus_bridge.engines.dask.driver.cluster import Engine
from isthmus_bridge.engines.dask.driver.parcel import loaded
from isthmus_bridge.engines.dask.driver.session import Session

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["adapt"]

_OBEYED: Final = frozenset({"processes", "resources", "threads_per_worker"})
_IGNORED: Final = frozenset({
    "dashboard_address", "death_timeout", "host", "interface", "ip", "local_directory", "memory_limit",
    "n_workers", "scheduler_port", "silence_logs", "worker_dashboard_address",
})  # fmt: skip
"""The arguments that only size or place a new cluster. Tasks have the same results without them."""


def _wrap(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Call `wrapper` with an attribute and its arguments, instead of that attribute."""
    usual = getattr(owner, name)
    setattr(owner, name, functools.wraps(usual)(lambda *args, **how: wrapper(usual, *args, **how)))


def adapt(at_start: dict[str, str]) -> None:
    """Call it once `distributed` has been imported. `at_start` is the environment before the program ran."""
    parcel.at_start.update(at_start)
    loaded("values", "libraries")[:] = parcel.engine()["libraries"]
    loaded("link", "separate_futures")(current.name())
    _wrap(distributed.Client, "__init__", _initialize)
    _wrap(distributed.Client, "shutdown", _shut_down)
    distributed.LocalCluster.__new__ = _new_cluster
    atexit.register(dask_session.leave, os.getpid())


def _new_cluster(cls: Any, *_: Any, **settings: Any) -> Any:
    return object.__new__(Engine if isinstance(settings.get("session"), Session) else cls)


def _initialize(usual: Any, client: Any, /, *args: Any, **settings: Any) -> None:
    given = inspect.signature(usual).bind(client, *args, **settings).arguments
    address = given.pop("address", None) or dask.config.get("scheduler-address", None)
    of_cluster = given.pop("kwargs", {})
    is_named = address == parcel.engine()["address"]
    is_plain = (
        (not is_named and (address is not None or given.get("security")))
        or given.get("scheduler_file")
        or of_cluster.keys() - _OBEYED - _IGNORED
        or of_cluster.get("processes") is False
    )
    if is_plain:
        usual(client, *args, **settings)
        return
    if ignored := [name for name in of_cluster if name in _IGNORED]:
        loaded("link", "warn")(f"Client ignores {', '.join(ignored)}", 4)
    if is_named and dask_session.sessions:
        # The program has this address from one of its clusters, whose processes it wants to use.
        session = dask_session.sessions[-1]
    else:
        session = Session(of_cluster.get("resources"), of_cluster.get("threads_per_worker"))
    # Without an address, the client makes a `LocalCluster` of its further arguments, and closes it later.
    with dask.config.set({"scheduler-address": None}):
        usual(session=session, **given | {"security": session.security})


def _shut_down(usual: Any, client: Any) -> Any:
    if not isinstance(client.cluster, Engine):
        return usual(client)
    loaded("link", "warn")("shutdown only closes this client", 4)
    return client.close()
