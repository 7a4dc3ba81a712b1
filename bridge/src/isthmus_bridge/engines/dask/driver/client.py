"""Adapts `distributed` in a process of a driver."""

from __future__ import annotations

import atexit
import contextvars
import functools
import inspect
import os
import sys
import threading
import warnings
from typing import TYPE_CHECKING, Any, Final

import dask.config
import distributed

from isthmus_bridge.drivers import current, written
from isthmus_bridge.engines.dask.driver import parcel
from isthmus_bridge.engines.dask.driver import session as dask_session
from isthmus_bridge.engines.dask.driver.cluster import Engine
from isthmus_bridge.engines.dask.driver.parcel import loaded
from isthmus_bridge.engines.dask.driver.session import Session

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["adapt"]

_connecting: Final = threading.RLock()
_implicit: Final[list[Any]] = []
"""Dask itself has only a weak reference to its default client."""
_is_implicit: Final = contextvars.ContextVar("is_implicit", default=False)
_NO_THREADS: Final = (
    f"{written.NOTICE}has made no Client, so its collections are computed on the cluster, and not by threads "
    "of its own process. Tasks change only copies of the program's objects, and callbacks such as "
    "ProgressBar see nothing. To keep the threads, set DASK_SCHEDULER=threads or call "
    'dask.config.set(scheduler="threads")\n'
)


def _wrap(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Call `wrapper` with an attribute and its arguments, instead of that attribute."""
    usual = getattr(owner, name)
    setattr(owner, name, functools.wraps(usual)(lambda *args, **how: wrapper(usual, *args, **how)))


def adapt(at_start: dict[str, str]) -> None:
    """Call it once `distributed` has been imported. `at_start` is the environment before the program ran."""
    parcel.at_start.update(at_start)
    usual = distributed.default_client
    loaded("values", "libraries")[:] = parcel.engine()["libraries"]
    loaded("link", "separate_futures")(current.name())
    _wrap(distributed.Client, "__init__", _initialize)
    _wrap(distributed.Client, "shutdown", _shut_down)
    distributed.LocalCluster.__new__ = _new_cluster
    _wrap(distributed.client, "default_client", _default_client)
    for name, module in list(sys.modules.items()):
        if "distributed" in name.split(".")[:2] and vars(module).get("default_client") is usual:
            vars(module)["default_client"] = distributed.client.default_client
    atexit.register(dask_session.leave, os.getpid())


def _new_cluster(cls: Any, *_: Any, **__: Any) -> Any:
    return object.__new__(Engine if cls is distributed.LocalCluster else cls)


def _initialize(usual: Any, client: Any, /, *args: Any, **settings: Any) -> None:
    given = inspect.signature(usual).bind(client, *args, **settings).arguments
    address = given.pop("address", None) or dask.config.get("scheduler-address", None)
    if address is not None and not isinstance(address, (str, Engine)):
        if hasattr(address, "scheduler_address"):
            message = f"this driver uses its own {type(address).__name__}, and not the Dask of its cluster"
            warnings.warn(message, RuntimeWarning, stacklevel=3)
        usual(client, *args, **settings)
        return
    of_cluster = given.pop("kwargs", {})
    is_engine = isinstance(address, Engine) or address == parcel.engine()["address"]
    ignored = [] if address is None or is_engine else ["address"]
    ignored += [*(name for name in ("scheduler_file", "security") if given.pop(name, None)), *of_cluster]
    if ignored:
        loaded("link", "warn")(f"Client ignores {', '.join(ignored)}", 4)
    if isinstance(address, Engine):
        usual(address=address, **given)
        return
    if is_engine and dask_session.sessions:
        # The program has this address from one of its clusters, whose processes it wants to use.
        session = dask_session.sessions[-1]
    else:
        is_live = _is_implicit.get() or of_cluster.get("processes") is False
        session = Session(is_live=is_live, resources=of_cluster.get("resources"))
    # Without an address, the client makes a `LocalCluster` of its further arguments, and closes it later.
    with dask.config.set({"scheduler-address": None}):
        usual(security=session.security, session=session, **given)


def _default_client(usual: Any, c: Any = None) -> Any:
    try:
        return usual(c)
    except ValueError:
        # A new client would replace a scheduler that the program has chosen.
        if dask.config.get("scheduler", None) not in (None, "distributed", "dask.distributed"):
            raise
    with _connecting:
        if not _implicit or _implicit[0].status == "closed":
            if not _implicit:
                sys.stderr.write(_NO_THREADS)
            token = _is_implicit.set(True)
            try:
                _implicit[:] = [distributed.Client()]
            finally:
                _is_implicit.reset(token)
        return _implicit[0]


def _shut_down(usual: Any, client: Any) -> Any:
    if not isinstance(client.cluster, Engine):
        return usual(client)
    loaded("link", "warn")("shutdown only closes this client", 4)
    return client.close()
