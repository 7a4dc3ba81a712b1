"""Admits drivers at Dask's scheduler, and removes those without clients and unfinished tasks."""

from __future__ import annotations

import ast
import asyncio
import contextlib
import sys
import time
from typing import Any, Final

import dask.config
import distributed
from dask.utils import stringify
from distributed.protocol import pickle
from distributed.protocol.serialize import ToPickle

from isthmus_bridge.drivers.dask_process import MARK, PRIVATE, Driver, remove_upload, wrap

CREATING: Final[dict[str, Any]] = {
    "publish_put": lambda scheduler: scheduler.extensions["publish"].datasets,
    "queue_create": lambda scheduler: scheduler.extensions["queues"].queues,
    "variable_set": lambda scheduler: scheduler.extensions["variables"].variables,
    "register_nanny_plugin": lambda scheduler: scheduler.nanny_plugins,
    "register_scheduler_plugin": lambda scheduler: scheduler.plugins,
    "register_worker_plugin": lambda scheduler: scheduler.worker_plugins,
}
"""The requests that make something which outlives its client, and where that is kept by name."""
LOOK_SECONDS: Final = 0.1
"""How soon the end of a driver is noticed."""
LEAVE_SECONDS: Final = 10.0
"""How long a clean-up waits for that. Tasks that another client wants too go on."""
_UNFINISHED: Final = frozenset({"waiting", "queued", "no-worker", "processing"})


def _mark(task: Any) -> str:
    return str((task.annotations or {}).get(MARK, ""))


class _Plugin(distributed.SchedulerPlugin):  # type: ignore[misc]
    """There is one for each driver, with the same name as its plugin on the workers."""

    def __init__(self, scheduler: Any, client: str, pickled: bytes) -> None:
        parcel = pickle.loads(pickled).parcel
        self.mark, self.versions, self._is_local = parcel["mark"], parcel["versions"], parcel["is_local"]
        self.name, self._scheduler = f"{MARK}-{self.mark}", scheduler
        self.clients, self.is_ready = [client], False
        self.dependent: list[tuple[str, Any]] = []
        """The program's own plugins that must go with its code."""
        scheduler.add_plugin(self, name=self.name)
        try:
            self.driver = Driver(parcel, scheduler)
        except BaseException:
            # Other drivers would wait for it.
            scheduler.remove_plugin(self.name)
            raise
        if len(_plugins(scheduler)) == 1:
            wrap(scheduler, PRIVATE["task_to_message"], lambda *args: _task_message(scheduler, *args))
        self.started = asyncio.Event()
        self._serving = asyncio.ensure_future(self._serve(pickled))

    async def _serve(self, pickled: bytes) -> None:
        scheduler = self._scheduler
        unfinished: list[Any] = []
        try:
            scheduler.worker_plugins[self.name] = pickled
            # Dask's own method fails if a worker dies meanwhile.
            await scheduler.broadcast(
                msg={"op": "plugin-add", "plugin": pickled, "name": self.name}, on_error="ignore"
            )
            self.is_ready = True
            self.started.set()
            while scheduler.status != distributed.Status.closed:
                self.clients = [one for one in self.clients if one in scheduler.client_comms]
                if not self.clients and not any(one.state in _UNFINISHED for one in unfinished):
                    tasks = scheduler.tasks.values()
                    unfinished = [
                        one for one in tasks if one.state in _UNFINISHED and _mark(one) == self.mark
                    ]
                    if not unfinished:
                        break
                await asyncio.sleep(LOOK_SECONDS)
            self.is_ready = False
            for verb, name in (*self.dependent, ("register_worker_plugin", self.name)):
                await _remove(scheduler, verb, name)
        finally:
            self.driver.leave()
            scheduler.plugins.pop(self.name, None)

    def update_graph(self, scheduler: Any, *, client: str, tasks: Any, annotations: Any, **_: Any) -> None:
        for key, mark in annotations.get(MARK, {}).items():
            if mark == self.mark and self._is_local:
                # The backend's own cluster allows no failure, because Isthmus repeats its calls.
                scheduler.tasks[key].suspicious = -dask.config.get("distributed.scheduler.allowed-failures")
        if client in self.clients:
            for other in {_mark(scheduler.tasks[key]) for key in tasks} - {""}:
                if set(other.split("-")).isdisjoint(self.mark.split("-")):
                    self.driver.warn(
                        "Dask reuses results of a driver that had other code, files or variables"
                    )

    def log_event(self, topic: str, msg: Any) -> None:
        if topic != MARK or msg[0] != self.mark:
            return
        client = next((one for one in self.clients if one in self._scheduler.clients), None)
        if client is None:
            sys.stderr.write(msg[2])
        else:
            text = {"args": (msg[2],), "file": msg[1], "end": "", "flush": True}
            self._scheduler.client_send(
                client, {"op": "event", "topic": "print", "event": (time.time(), text)}
            )


def _plugins(scheduler: Any) -> dict[str, _Plugin]:
    return {one.mark: one for name, one in scheduler.plugins.items() if name.startswith(f"{MARK}-")}


def _task_message(scheduler: Any, usual: Any, task: Any, *rest: Any) -> Any:
    message = usual(task, *rest)
    if f"{MARK}-{_mark(task)}" in scheduler.worker_plugins:
        # A worker would unpickle it on arrival: during the turn of another task, and dying of any error.
        with contextlib.suppress(Exception):
            message["run_spec"] = ToPickle(pickle.dumps(task.run_spec))
    return message


async def join(
    parcel: dict[str, Any], client: str, pickled: bytes = b"", dask_scheduler: Any = None
) -> dict[str, str]:
    """Add a client of a driver. If that is "unknown", it asks again with the plugin that has its files."""
    plugins, mark = _plugins(dask_scheduler), parcel["mark"]
    for other in plugins.values():
        for what, version in parcel["versions"].items():
            if other.versions.get(what, version) == version:
                continue
            is_same = other.mark.split("-")[0] == mark.split("-")[0]
            if not is_same or not any(one in dask_scheduler.clients for one in other.clients):
                return {"state": "waiting", "reason": f"a driver with another version of {what}"}
            if what.startswith("the module"):
                return {"state": "refused", "reason": f"this driver already uses another version of {what}"}
    if mark not in plugins:
        if not pickled:
            return {"state": "unknown"}
        plugins[mark] = _Plugin(dask_scheduler, client, pickled)
        await plugins[mark].started.wait()
    if problem := plugins[mark].driver.problem:
        return {"state": "refused", "reason": problem}
    if not plugins[mark].is_ready:
        return {"state": "waiting", "reason": ""}
    plugins[mark].clients.append(client)
    return {"state": "joined"}


def announce(verb: str, names: set[Any], ends_with: str | None, dask_scheduler: Any) -> list[str]:
    """The notes for those of the names that are new. With `ends_with`, they go when that driver leaves."""
    new = [(verb, name) for name in names if name not in CREATING[verb](dask_scheduler)]
    if ends_with:
        _plugins(dask_scheduler)[ends_with].dependent += new
    return [] if ends_with else list(map(ascii, new))


async def clean_up(name: str, notes: list[str], dask_scheduler: Any) -> None:
    """See `of_dask.clean_up`."""
    scheduler, until = dask_scheduler, time.monotonic() + LEAVE_SECONDS
    for note in filter(None, map(ast.literal_eval, notes)):
        await _remove(scheduler, *note)
    # Until they have been stopped, its tasks may submit further ones.
    while time.monotonic() < until:
        for client, state in list(scheduler.clients.items()):
            if client.startswith(("fire-and-forget", "Client-worker-")):
                keys = [one.key for one in state.wants_what if _mark(one).startswith(name)]
                scheduler.client_releases_keys(keys, client)
                if keys:
                    why = {"reason": "its driver was stopped"}
                    scheduler.client_send(client, {"op": "cancelled-keys", "keys": keys, **why})
        if not any(mark.startswith(name) for mark in _plugins(scheduler)):
            return
        await asyncio.sleep(LOOK_SECONDS)


async def _remove(scheduler: Any, verb: str, name: Any) -> None:
    found = CREATING[verb](scheduler).pop(name, None)
    if found is None:
        return
    if verb == "register_scheduler_plugin":
        remove_upload(scheduler, found)
    elif verb.endswith("plugin"):
        is_nanny = "nanny" in verb
        message = {"op": "plugin_remove" if is_nanny else "plugin-remove", "name": name}
        await scheduler.broadcast(msg=message, nanny=is_nanny, on_error="ignore")
    else:
        # Dask holds their futures in the name of such a client.
        kind = "published" if verb == "publish_put" else verb.partition("_")[0]
        scheduler.remove_client(f"{kind}-{stringify(name)}")
