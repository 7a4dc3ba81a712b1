"""Runs calls on a Dask cluster, either an existing one or one started by this backend.

A group of calls is one Dask task. A worker plugin provides this package's code, so it need not be installed
on the workers. Dask runs a task again if it loses the worker or the value. A group is therefore claimed at
Dask's scheduler before it runs, so that it starts only once. The claim also tells the worker which calls
have been taken back in the meantime.
"""

from __future__ import annotations

import ast
import asyncio
import collections
import contextlib
import pickle
import re
import sys
import threading
import time
import warnings
import zlib
from functools import partial
from typing import TYPE_CHECKING, Any

import distributed
from distributed.diagnostics.plugin import SchedulerPlugin, WorkerPlugin

from isthmus_bridge.backends import base, demands
from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.carrying import boot_text, carried
from isthmus_bridge.backends.group import BEGUN_SECONDS
from isthmus_bridge.backends.grouping import SILENCE_SECONDS, Group, GroupingBackend
from isthmus_bridge.engines.dask import local, port, tls
from isthmus_bridge.engines.dask.claims import CLAIMS_TEXT
from isthmus_bridge.engines.dask.driver import adapter
from isthmus_bridge.engines.dask.driver.parcel import Remote
from isthmus_bridge.engines.dask.local import CLUSTER_DEFAULTS
from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.engines.dask.whole_graphs import MARK, is_graph
from isthmus_bridge.tasks import references

if TYPE_CHECKING:
    from concurrent.futures import Future

    from isthmus_bridge.backends.base import Call
    from isthmus_bridge.backends.loading import Address

__all__ = ["CLUSTER_DEFAULTS", "DaskBackend", "make"]

CONNECT_SECONDS = 5.0
CHECK_SECONDS = 1.0
"""How long the start waits to see what listens at the address."""
LOOK_SECONDS = 2.0
"""The longest time between two questions to the scheduler."""
SCATTER_BYTES_MIN = 1 << 20
"""Larger arguments are sent to a worker and do not use the scheduler's memory."""

_NAMES = {"GPU": "gpu", "MEMORY": "memory"}
"""Our names for the resources that Dask's documentation suggests."""

_WORKER_DIED = "the Dask worker that ran it died, or was killed at its memory limit; its log says which"

_WORKER_TEXT = """
import functools
import types

def plugin(pickles, *package):
    from distributed.diagnostics.plugin import WorkerPlugin

    class Isthmus(WorkerPlugin):
        name = "isthmus"

        def setup(self, worker):
            here = types.ModuleType("isthmus_boot")
            here.run, here.order = run_group, order_groups
            here.pickles = pickles
            here.problem = install(*package)
            sys.modules["isthmus_boot"] = here

    return Isthmus()

def run_group(name, data, given, replies, *buffers):
    from distributed import get_worker, secede
    from distributed.utils import sync

    problem = sys.modules["isthmus_boot"].problem
    if problem:
        return problem
    worker = get_worker()
    left_out = sync(worker.loop, worker.scheduler.isthmus_claim, name=name)
    if left_out is None:
        return None
    if any(reply is None for reply in replies):
        # Dask had lost a reply, and ran its group again in vain.
        return False
    remote = importlib.import_module("isthmus_bridge.backends.remote")
    if left_out:
        remote.order(name, left_out, ())
    if is_graph := "isthmus-whole-graph" in given:
        secede()
    is_alone = worker.state.nthreads == 1 and not is_graph
    own_process = importlib.import_module("isthmus_bridge.engines.dask.own_process")
    task = worker.state.tasks.get(worker.get_current_task())
    uses_gpus = task is not None and bool({"GPU", "gpu"} & set(task.resource_restrictions or ()))
    process = functools.partial(own_process.Process, sys.modules["isthmus_boot"].pickles)
    how = {"is_alone": is_alone, "given": given, "replies": replies, "process": process}
    data, buffers = remote.run(name, (data, list(buffers)), uses_gpus=uses_gpus, **how)
    # Dask can determine the size of a memoryview.
    return data, [memoryview(one) for one in buffers]

def order_groups(orders):
    remote = importlib.import_module("isthmus_bridge.backends.remote")
    for name, (waiting, running) in orders.items():
        remote.order(name, waiting, running)
"""


class _RemoteExpression:
    """Pickled as an expression. Its result need not be importable, and may have another Python version."""

    def __init__(self, expression: str, **values: Any) -> None:
        self._expression = expression
        self._values = values

    def __reduce__(self) -> Any:
        return eval, (self._expression, self._values)

    def __call__(self, *_: Any) -> Any:
        raise RuntimeError("this runs on a worker of Dask")


class _Plugin(_RemoteExpression, WorkerPlugin):  # type: ignore[misc]
    name = "isthmus"


class _Claims(_RemoteExpression, SchedulerPlugin):  # type: ignore[misc]
    # Dask keeps a plugin of the same name, and a scheduler may have that of another release.
    name = f"isthmus-claims-{zlib.crc32(CLAIMS_TEXT.encode()):08x}"
    idempotent = True


def _function(name: str) -> _RemoteExpression:
    # Use an expression, because the scheduler unpickles it too and does not have this module.
    return _RemoteExpression(f"lambda *args: __import__('isthmus_boot').{name}(*args)", __name__="__main__")


_RUN, _ORDER = map(_function, ("run", "order"))


class DaskBackend(GroupingBackend):
    """Uses the scheduler at `address`.

    If it is None, starts a cluster of `slots` processes and ends it later. `resources` are the amounts that
    each call needs of the resources declared by Dask's workers.
    """

    stops_running = True
    keeps_values = True

    def __init__(
        self, address: str | None, slots: int = 0, resources: dict[str, float] | None = None
    ) -> None:
        super().__init__(f"Dask at {address}" if address else "Dask")
        self._address = address
        self._own_slots = slots
        self._resources = resources or {}
        self._client: Any = None
        self._cluster: Any = None
        self._threads = 0
        self._for_drivers: dict[str, str] = {}
        self._machines: list[dict[str, float]] = []
        self._spelling: dict[str, str] = {}
        """Dask's own name of each resource."""
        self._looked = self._counted = 0.0
        self._looking: Future[None] | None = None
        self._stopping: dict[str, Group] = {}
        self._done: collections.deque[tuple[str, Any]] = collections.deque()
        self._has_done = threading.Event()
        threading.Thread(target=self._gather, name="isthmus-dask", daemon=True).start()
        self.start()

    def connect(self) -> None:
        self._disconnect()
        with warnings.catch_warnings():
            # Ignore warnings about different versions; `check` has a clearer message.
            warnings.simplefilter("ignore")
            how = {"timeout": CONNECT_SECONDS, "set_as_default": False, "name": "isthmus"}
            if self._address is None:
                self._cluster = local.Cluster(self._own_slots)
                client = distributed.Client(self._cluster, **how)
            else:
                client = tls.connect(self._address, is_first=not self._connection, **how)
        try:
            self.check(client.get_versions())
            client.register_plugin(
                _Claims("exec(text, globals()) or Claims()", text=CLAIMS_TEXT, plugin_name=_Claims.name)
            )
            package = carried()
            text = boot_text() + _WORKER_TEXT
            names = ("worker", "Plugin"), ("process", "main"), ("scheduler", "join")
            pickles = tuple(pickle.dumps(Remote(*one)) for one in names)
            make = "exec(text, globals()) or plugin(pickles, *package)"
            client.register_plugin(_Plugin(make, text=text, pickles=pickles, package=tuple(package)))
            # It unpickles the graphs that go to Dask whole, which may name our modules.
            install = "exec(text, globals()) or (lambda: install(*package))"
            client.run_on_scheduler(_RemoteExpression(install, text=boot_text(), package=tuple(package)))
            self._threads = sum(client.nthreads().values())
            client.sync(self._count_resources, client)
            self._for_drivers = adapter.environment(client)
        except BaseException:
            client.close()
            raise
        self._client = client

    @staticmethod
    def check(versions: Any) -> None:
        """Raise `BackendError` if the cluster uses another version of Python or Dask."""
        ours = f"{sys.version_info[0]}.{sys.version_info[1]}"
        places = {"the scheduler": versions["scheduler"], **versions["workers"]}
        for place, found in places.items():
            release = found["packages"].get("distributed")
            if release != distributed.__version__:
                raise BackendError(
                    f"{place} has distributed {release}, but this process has {distributed.__version__}: "
                    "install the same version"
                )
            python = ".".join(str(found["host"]["python"]).split(".")[:2])
            if python != ours:
                raise BackendError(f"{place} runs Python {python}, but this is Python {ours}: use the same")

    def slots(self) -> int:
        """See `Backend`."""
        info = DASK.scheduler_of(self._client)
        return int(info.get("total_threads") or self._threads)

    def machines(self) -> list[dict[str, float]]:
        """See `Backend`."""
        return self._machines

    def driver_environment(self) -> dict[str, str]:
        """See `Backend`."""
        return self._for_drivers

    async def _count_resources(self, client: Any) -> None:
        self._counted = time.monotonic()
        workers = await client.scheduler.isthmus_resources()
        self._spelling |= {_NAMES.get(name, name): name for worker in workers for name in worker}
        self._machines = [{_NAMES.get(name, name): one[name] for name in one} for one in workers]
        self._usable = demands.health(self._title, self._resources, workers)

    def watch(self) -> None:
        client = self._client
        if client is not None and self._health.is_ready and client.status != "running":
            self.disconnected("its scheduler closed the connection")
            return
        if self._stopping and client is not None:
            groups, self._stopping = self._stopping, {}
            self._call(self._stop_there(client, groups))
        if not self._health.is_ready or client is None:
            self._looking = None
            return
        now, names = time.monotonic(), [group.name for group in self.doubtful()]
        is_due = now >= self._looked + (BEGUN_SECONDS if names else LOOK_SECONDS)
        if is_due and (self._looking is None or self._looking.done()):
            self._looked = now
            self._looking = self._call(self._look(client, names))

    async def _look(self, client: Any, names: list[str]) -> None:
        """Ask which of these groups have started. The answer also shows that the scheduler is alive."""
        try:
            for name in await asyncio.wait_for(
                client.scheduler.isthmus_claimed(names=names), SILENCE_SECONDS
            ):
                self.begun(name)
            if time.monotonic() >= self._counted + LOOK_SECONDS:
                await asyncio.wait_for(self._count_resources(client), SILENCE_SECONDS)
        except (asyncio.TimeoutError, OSError):
            if client is self._client:
                self.disconnected("its scheduler does not answer")

    def _goes_alone(self, call: Call) -> bool:
        return is_graph(call) or super()._goes_alone(call)

    def send(self, group: Group) -> None:
        data, buffers = group.task
        views = [buffer.raw() for buffer in buffers]
        # Dask fails to scatter nothing, and only the pickle is large if the client ships large files.
        is_large = bool(views) and sum(view.nbytes for view in views) + len(data) >= SCATTER_BYTES_MIN
        if is_large or group.references:
            # Do this in the client's event loop, because it takes time.
            self._call(self._send_slowly(self._client, group, views, is_large=is_large))
        else:
            self._submit(group, [bytes(view) for view in views], {})

    async def _send_slowly(self, client: Any, group: Group, views: list[Any], *, is_large: bool) -> None:
        try:
            given = await self._given(client, group)
            if given is not None:
                buffers = (
                    await DASK.scatter(client, views, hash=False) if is_large else list(map(bytes, views))
                )
                self._submit(group, buffers, given)
        except Exception as error:
            words = f"its arguments did not arrive: {type(error).__name__}: {error}"
            self.failed(group.name, base.WORKER_LOST, words, may_have_run=False)

    async def _given(self, client: Any, group: Group) -> dict[str, Any] | None:
        """Futures for the references of a group, which Dask replaces by their values. None if one is lost."""
        try:
            keys = references.keys(group.references, "dask", DASK.scheduler_of(client)["id"])
        except LookupError as error:
            self.lacks_argument(group.name, error)
            return None
        given = {text: distributed.Future(ast.literal_eval(key), client) for text, key in keys.items()}
        wanted = [future.key for future in given.values()]
        if wanted and not await client.scheduler.isthmus_await(keys=wanted, seconds=CONNECT_SECONDS):
            self.lacks_argument(group.name, LookupError("an argument is a value that Dask no longer has"))
            return None
        return given

    def _submit(self, group: Group, buffers: list[Any], given: dict[str, Any]) -> None:
        names = self._spelling
        asked = {names[name]: amount for name, amount in group.options.resources if amount and name in names}
        asked = self._resources | asked
        if is_graph(group.calls[0]):
            given, asked = {MARK: asked}, {}
        # Do not use the name as the key: Dask would replace an argument that equals a key by its value.
        group.handle = self._client.submit(
            _RUN, group.name, group.task[0], given, group.replies, *buffers,
            key=f"{group.name}-run", pure=False, retries=0,
            priority=group.options.priority, resources=asked or None,
        )  # fmt: skip
        group.handle.add_done_callback(partial(self._note, group.name))

    def _note(self, name: str, future: Any) -> None:
        self._done.append((name, future))
        self._has_done.set()

    def _gather(self) -> None:
        """Fetch the results of finished tasks, all at once."""
        while not self._closed.is_set():
            self._has_done.wait()
            self._has_done.clear()
            ended = [self._done.popleft() for _ in range(len(self._done))]
            good = [(name, future) for name, future in ended if future.status == "finished"]
            for name, future in ended:
                if future.status != "finished":
                    self._explain(name, future)
            if not good:
                continue
            try:
                replies = self._client.gather([future for _, future in good])
            except Exception:
                # One of the results is lost. Find out which one.
                self._gather_singly(good)
                continue
            for (name, _), reply in zip(good, replies, strict=True):
                self._take_reply(name, reply)

    def _take_reply(self, name: str, reply: Any) -> None:
        if reply is False:
            self.lost_reply(name)
        elif reply is None:
            # Dask ran the task a second time, and that run found that the group was already claimed.
            self.failed(name, base.EXECUTOR_CRASHED, _WORKER_DIED, may_have_run=True)
        else:
            self.ended(name, reply)

    def _gather_singly(self, good: list[tuple[str, Any]]) -> None:
        for name, future in good:
            try:
                self._take_reply(name, future.result(timeout=CONNECT_SECONDS))
            except Exception as error:
                words = f"its value was lost: {type(error).__name__}: {error}"
                self.failed(name, base.WORKER_LOST, words, may_have_run=True)

    def _explain(self, name: str, future: Any) -> None:
        """Report why a task has no value."""
        group = self._groups.get(name)
        if future.status == "cancelled":
            reason = getattr(getattr(DASK.state_of(future), "exception", None), "reason", "")
            if reason == "lost dependencies" and group is not None and group.replies:
                self.lost_reply(name)
                return
            if reason == "scheduler-connection-lost":
                self.failed(name, base.WORKER_LOST, "Dask's scheduler was lost", may_have_run=True)
                self.disconnected("its scheduler closed the connection")
                return
            self.failed(name, base.CLIENT_REQUEST, "Dask cancelled it", may_have_run=True)
            return
        error = future.exception()
        if isinstance(error, distributed.KilledWorker):
            if group is not None and group.replies and not group.has_begun and error.task != f"{name}-run":
                self.lost_reply(name)
                return
            self.failed(name, base.EXECUTOR_CRASHED, f"{_WORKER_DIED}. {error}", may_have_run=True)
            return
        if group is not None and group.references:
            # The task that should have provided an argument has failed.
            self.lacks_argument(name, error)
            return
        words = f"Dask could not run it: {type(error).__name__}: {error}"
        self.failed(name, base.WORKER_LOST, words, may_have_run=True)

    def _call(self, work: Any) -> Future[None]:
        """Run a coroutine in the client's event loop."""
        return asyncio.run_coroutine_threadsafe(work, self._client.loop.asyncio_loop)

    def stop(self, group: Group) -> None:
        # `watch` sends the orders for all groups at once.
        self._stopping[group.name] = group
        self.notify()

    async def _stop_there(self, client: Any, groups: dict[str, Group]) -> None:
        orders = {name: group.to_stop() for name, group in groups.items()}
        places = {name: [*waiting, *running] for name, (waiting, running) in orders.items()}
        with contextlib.suppress(OSError):
            claimed = await client.scheduler.isthmus_leave_out(places=places)
            unwanted = []
            for name in groups.keys() - claimed:
                self.left_out(name, places[name])
                group = groups[name]
                if len(places[name]) == len(group.calls) and group.handle is not None:
                    unwanted.append(group.handle)
            if unwanted:
                await DASK.cancel(client, unwanted)
            if claimed:
                await DASK.run(client, _ORDER, {name: orders[name] for name in claimed}, on_error="return")

    def kill(self, group: Group) -> None:
        # Dask cannot end a thread, but nobody has to wait for it.
        if group.is_late or len(group.to_stop()[1]) == len(group.calls):
            self.failed(group.name, base.CLIENT_REQUEST, "it was abandoned", may_have_run=True)

    def _disconnect(self) -> None:
        client, self._client = self._client, None
        cluster, self._cluster = self._cluster, None
        for one in (client, cluster):
            if one is not None:
                with contextlib.suppress(Exception):
                    one.close(timeout=CONNECT_SECONDS)

    def close(self) -> None:
        """See `Backend`."""
        super().close()
        self._has_done.set()
        self._disconnect()


def make(address: Address) -> DaskBackend:
    """Create a backend for `dask?slots=2`, `dask://host:8786` or `dask://host:8786?resources=GPU:1`."""
    resources = address.amounts("resources")
    if not address.place:
        address.check("slots", hint="dask://HOST:PORT knows resources")
        return DaskBackend(None, address.slots())
    address.check("resources")
    match = re.fullmatch(r"(?:tcp://|tls://)?[^/]+:(\d+)", address.place)
    if match is None or not 0 < int(match[1]) < 1 << 16:
        raise BackendError(
            f"{address.text}: write dask://HOST:PORT with the port of the scheduler, usually 8786, "
            "or dask://tls://HOST:PORT"
        )
    place = tls.complete(address.place)
    if problem := port.stranger(port.first_words(place, CHECK_SECONDS)):
        raise BackendError(f"{address.text}: {problem}")
    return DaskBackend(place, resources=resources)
