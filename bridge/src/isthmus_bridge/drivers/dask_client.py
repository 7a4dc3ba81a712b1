"""Adapts `distributed` in a process of a driver."""

from __future__ import annotations

import asyncio
import functools
import inspect
import json
import os
import pickletools
import sys
import threading
import warnings
from typing import Any, Final

import dask.config
import distributed
from distributed.utils import NoOpAwaitable

from isthmus_bridge.adapters import DASK
from isthmus_bridge.backends import dask_sockets
from isthmus_bridge.drivers import current, dask_parcel, dask_process, limits
from isthmus_bridge.drivers.dask_parcel import Remote
from isthmus_bridge.drivers.dask_process import wrap
from isthmus_bridge.drivers.dask_scheduler import CREATING

__all__ = ["Engine", "adapt"]

_UPLOADS: Final = frozenset({"UploadFile", "SchedulerUploadFile"})
_connecting: Final = threading.RLock()
_implicit: Final[list[Any]] = []
"""Dask itself has only a weak reference to its default client."""


def _warn(consequence: str, level: int = 4) -> None:
    warnings.warn(f"this driver joins the Dask of its cluster, so {consequence}", RuntimeWarning, level)


class Engine:
    """Takes the place of the `LocalCluster` that the program would start."""

    status = distributed.Status.running

    def __init__(self, *, asynchronous: bool = False) -> None:
        found = json.loads(os.environ[dask_parcel.ENGINE])
        self.scheduler_address, self.dashboard_link = found["address"], found["dashboard"]
        self.security, self.asynchronous = distributed.Security(**found["security"]), asynchronous
        self.is_own = bool(found["sockets"])
        if self.is_own:
            dask.config.update_defaults({"isthmus": {dask_sockets.FOLDER.split(".")[1]: found["sockets"]}})

    def get_client(self) -> Any:
        """A new client."""
        return distributed.Client(self, asynchronous=self.asynchronous)

    def scale(self, *_: Any, **__: Any) -> Any:
        """The size of the engine is not a matter of one driver."""
        _warn("scale and adapt are ignored", 3)
        return NoOpAwaitable()

    adapt = scale

    def close(self, *_: Any, **__: Any) -> Any:
        """The engine stays."""
        return NoOpAwaitable()

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"this driver joins the Dask of its cluster, so its LocalCluster has no {name}")

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    async def __aenter__(self) -> Any:
        return self

    async def __aexit__(self, *_: object) -> None:
        pass

    def __await__(self) -> Any:
        return self.__aenter__().__await__()


def adapt(at_start: dict[str, str]) -> None:
    """Call it once `distributed` has been imported. `at_start` is the environment before the program ran."""
    client, usual = distributed.Client, distributed.default_client
    dask_process.PRIVATE.update(dask_parcel.private_names())
    dask_process.mark_graphs(lambda one: vars(one).get(dask_process.MARK), current.name)
    wrap(client, "__init__", _initialize)
    wrap(client, DASK.ensure_connected.__name__, functools.partial(_connect, at_start))
    for name, method in (("shutdown", _shut_down), ("restart", _restart), ("wait_for_workers", _wait)):
        wrap(client, name, method)
    distributed.LocalCluster.__new__ = _new_cluster
    wrap(distributed.client, "default_client", _default_client)
    for name, module in list(sys.modules.items()):
        if "distributed" in name.split(".")[:2] and vars(module).get("default_client") is usual:
            vars(module)["default_client"] = distributed.client.default_client


def _new_cluster(cls: Any, *args: Any, asynchronous: bool = False, **settings: Any) -> Any:
    if cls is not distributed.LocalCluster:
        return object.__new__(cls)
    ignored = ", ".join([*list(inspect.signature(cls.__init__).parameters)[1 : len(args) + 1], *settings])
    _warn("LocalCluster starts nothing" + (ignored and f", and ignores {ignored}"), 3)
    return Engine(asynchronous=asynchronous)


def _initialize(usual: Any, client: Any, /, *args: Any, **settings: Any) -> None:
    given = inspect.signature(usual).bind(client, *args, **settings).arguments
    address = given.pop("address", None) or dask.config.get("scheduler-address", None)
    if address is not None and not isinstance(address, (str, Engine)):
        if hasattr(address, "scheduler_address"):
            message = f"this driver uses its own {type(address).__name__}, and not the Dask of its cluster"
            warnings.warn(message, RuntimeWarning, stacklevel=3)
        usual(client, *args, **settings)
        return
    engine = address if isinstance(address, Engine) else Engine(asynchronous=given.get("asynchronous", False))
    ignored = [] if address in {None, engine, engine.scheduler_address} else ["address"]
    ignored += [name for name in ("scheduler_file", "security") if given.pop(name, None)]
    ignored += given.pop("kwargs", ())
    if ignored:
        _warn(f"Client ignores {', '.join(ignored)}")
    usual(address=engine, **given)


def _default_client(usual: Any, c: Any = None) -> Any:
    try:
        return usual(c)
    except ValueError:
        # A new client would replace a scheduler that the program has chosen.
        if dask.config.get("scheduler", None) not in (None, "distributed", "dask.distributed"):
            raise
    with _connecting:
        if not _implicit or _implicit[0].status == "closed":
            _implicit[:] = [distributed.Client()]
        return _implicit[0]


def _shut_down(usual: Any, client: Any) -> Any:
    if not isinstance(client.cluster, Engine):
        return usual(client)
    _warn("shutdown only closes this client")
    return client.close()


def _restart(usual: Any, client: Any, *args: Any, **settings: Any) -> Any:
    if not isinstance(client.cluster, Engine):
        return usual(client, *args, **settings)
    _warn("restart only cancels the futures of this client")
    return client.cancel([distributed.Future(key, client) for key in list(client.futures)])


def _wait(usual: Any, client: Any, n_workers: int, timeout: float | None = None) -> Any:
    if isinstance(client.cluster, Engine) and client.cluster.is_own:
        present = max(DASK.scheduler_of(client)["n_workers"], 1)
        if n_workers > present:
            _warn(f"it has {present} workers, and does not wait for {n_workers}")
            n_workers = present
    return usual(client, n_workers, timeout)


async def _connect(at_start: dict[str, str], usual: Any, client: Any, **how: Any) -> None:
    await usual(client, **how)
    if not isinstance(client.cluster, Engine) or client.status != "running":
        return
    parcel = dask_parcel.pack(at_start, is_local=client.cluster.is_own)
    # Without a note, nothing would be cleaned up.
    current.note("()")
    asked = (parcel | {"files": {}}, client.id)
    answer, told = await _ask(client, "join", *asked), None
    while answer["state"] != "joined":
        if answer["state"] == "refused":
            raise ImportError(answer["reason"])
        if answer["state"] == "unknown":
            answer = await _ask(client, "join", *asked, dask_parcel.plugin(parcel))
            continue
        if answer["reason"] not in {"", told}:
            sys.stderr.write(f"isthmus: this driver waits until {(told := answer['reason'])} has ended\n")
        await asyncio.sleep(limits.DASK_TURN_SECONDS)
        answer = await _ask(client, "join", *asked)
    vars(client)[dask_process.MARK] = parcel["mark"]
    wrap(client.scheduler, "broadcast", functools.partial(_broadcast, parcel["mark"]))
    for verb in CREATING:
        wrap(client.scheduler, verb, functools.partial(_create, client, set(parcel["modules"]), verb, set()))


def _ask(client: Any, function: str, *args: Any) -> Any:
    return client.run_on_scheduler(Remote("dask_scheduler", function), *args, asynchronous=True)


def _broadcast(mark: str, usual: Any, *, msg: dict[str, Any], **how: Any) -> Any:
    is_call = msg.get("op") == "run" and not how.get("nanny")
    return usual(msg=msg | {"op": dask_process.RUN, "mark": mark} if is_call else msg, **how)


async def _create(
    client: Any, modules: set[str], verb: str, seen: set[Any], usual: Any, /, **how: Any
) -> Any:
    """Note a dataset, plugin, variable or queue before it is made, unless it is already there."""
    if names := set(how["names"] if "names" in how else [how["name"]]) - seen:
        parts = pickletools.genops(how.get("plugin", b"."))
        named = {text.partition(".")[0] for _, text, _ in parts if isinstance(text, str)}
        # Without the driver's modules, such a plugin would keep new workers from starting.
        ends_with = vars(client)[dask_process.MARK] if named & (modules | _UPLOADS) else None
        current.note(*await _ask(client, "announce", verb, names, ends_with))
        seen |= names
    return await usual(**how)
