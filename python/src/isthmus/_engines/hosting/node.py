"""What runs in a process of Ray or Dask: a worker as its child, for as long as it holds the resources.

The engine gets this file as text, because it may lack isthmus. So the file imports none of the package.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import glob
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import weakref
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

#: For a connection to the scheduler. A firewall that drops packets shows only by this time.
ROUTE_SECONDS: Final = 3.0
#: For a start of Python from a slow, shared disk.
PYTHON_SECONDS: Final = 30.0
#: How soon a node notices that Dask has cancelled it.
LOOK_SECONDS: Final = 0.1
#: A worker whose standard input has ended takes at most 2 s.
STOP_SECONDS: Final = 5.0
#: How often a node looks for its scheduler within the time for which it may stay away.
SEARCHES: Final = 4
#: How soon a node on Ray notices that one of its tasks uses Ray.
USE_SECONDS: Final = 1.0
#: How long a node on Ray avoids machines whose cpus belong to other nodes, which may end meanwhile.
AVOID_SECONDS: Final = 10.0
#: How long cpus stay lent for a pool that no longer reports.
LEASE_SECONDS: Final = 60.0
#: The shares of the granted memory, as a worker otherwise takes them of its machine.
SHARES: Final = {"ISTHMUS_OBJECT_MEMORY": 0.4, "ISTHMUS_CACHE_MEMORY": 0.2}
#: The smallest store that a worker accepts.
SHARE_BYTES_MIN: Final = 8 << 20

_PROBE: Final = (
    "import sys; print('%d.%d' % sys.version_info[:2], flush=True); from isthmus.__main__ import main; main()"
)


class Order:
    """All that a node is told. It has no `repr`, because engines log the arguments of tasks."""

    def __init__(self, arguments: list[str], connect: str, keys: dict[str, str], patience: float) -> None:
        self.arguments, self.connect, self.keys, self.patience = arguments, connect, keys, patience

    def option(self, name: str) -> str:
        """The value of an option of the worker, or an empty string."""
        return self.arguments[self.arguments.index(name) + 1] if name in self.arguments else ""

    @property
    def python(self) -> str:
        """That of the worker."""
        return self.option("--python") or sys.executable


def diagnose(order: Order, version: str) -> str:
    """Why this machine cannot run the worker, or an empty string. `version` may name a Python."""
    problem = _missing_route(order.connect) or _missing_program(order, version)
    return problem and f"the machine {socket.gethostname()} {problem}"


def _missing_route(addresses: str) -> str:
    why = ""
    for address in re.split(r"\s*,\s*(?=\w+://)", addresses):
        if not address.startswith("tcp://"):
            return ""
        host, _, port = address.removeprefix("tcp://").rpartition(":")
        try:
            with socket.create_connection((host.strip("[]"), int(port)), ROUTE_SECONDS) as connection:
                # ZeroMQ's greeting begins so. A tunnel without its other end accepts connections too.
                if connection.recv(1) == b"\xff":
                    return ""
                why = "something else answers there"
        except OSError as error:
            why = error.strerror or str(error)
    return (
        f"has no route back to the scheduler at {addresses} ({why}): open that port, or name one that it "
        "can reach with the options `listen` and `connect`. An engine as a backend needs no route back"
    )


def _missing_program(order: Order, version: str) -> str:
    cure = "install the wheel of isthmus there, or name an environment that has it with the option `python`"
    try:
        done = subprocess.run(
            [order.python, "-c", _PROBE, "--version"], stdin=subprocess.DEVNULL, capture_output=True,
            text=True, errors="replace", timeout=PYTHON_SECONDS, check=False,
        )  # fmt: skip
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"cannot run {order.python} ({getattr(error, 'strerror', 'it hangs')}): {cure}"
    if done.returncode:
        last = done.stderr.strip().rpartition("\n")[2]
        return f"cannot run isthmus with {order.python} ({last}): {cure}"
    if version and version not in done.stdout.splitlines():
        found = done.stdout.partition("\n")[0]
        return f"has Python {found} in {order.python}, and the client has {version}: use the same version"
    if (swift := order.option("--swift")) and not os.access(swift, os.X_OK):
        return f"has no executable {swift}: copy it to that path"
    return ""


def serve(order: Order, memory: int, variables: dict[str, str], is_held: Callable[[], bool]) -> str:
    """Run the worker. Returns why it has failed, or an empty string. `memory` is 0 if it has no limit."""
    command = [order.python, "-m", "isthmus", *order.arguments, "--connect", order.connect, "--embedded"]
    environment = os.environ | variables | {"ISTHMUS_PYTHON": order.python}
    if memory:
        command = [word for word in command if not word.startswith("--resource=memory=")]
        command.append(f"--resource=memory={memory}")
        for name, share in SHARES.items():
            environment.setdefault(name, str(max(int(memory * share), SHARE_BYTES_MIN)))
    with contextlib.ExitStack() as stack:
        if order.keys:
            command += ["--keys", _unnamed_file(order.keys["worker"], stack)]
            # One in the engine's environment may be for another cluster.
            environment.pop("ISTHMUS_CLIENT_KEY", None)
        try:
            # It ends with its standard input, and so with this process.
            worker = subprocess.Popen(
                command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE, text=True, errors="replace",
            )  # fmt: skip
        except OSError as error:
            return diagnose(order, "") or str(error)
        stack.callback(_stop, worker)
        return _watch(worker, order, is_held)


def _unnamed_file(text: str, stack: contextlib.ExitStack) -> str:
    """A path for processes of this user. Nothing stays on the disk, even after `kill -9`."""
    file = stack.enter_context(tempfile.TemporaryFile("w"))  # noqa: SIM115 - the stack closes it
    file.write(text)
    file.flush()
    return f"/proc/{os.getpid()}/fd/{file.fileno()}"


def _watch(worker: subprocess.Popen[str], order: Order, is_held: Callable[[], bool]) -> str:
    last: collections.deque[str] = collections.deque(maxlen=3)
    reader = threading.Thread(target=_forward, args=(worker.stderr, last), daemon=True)
    reader.start()
    # The first search has to succeed: this machine may have joined the engine after the pool's check.
    search_at, misses = 0.0, SEARCHES
    while worker.poll() is None:
        if not is_held():
            return ""
        if time.monotonic() >= search_at:
            problem = _missing_route(order.connect)
            search_at, misses = time.monotonic() + order.patience / SEARCHES, misses + 1 if problem else 0
            if misses > SEARCHES:
                return f"the machine {socket.gethostname()} {problem}"
        time.sleep(LOOK_SECONDS)
    if worker.returncode == 0:
        return ""
    reader.join(1)
    return f"its worker on {socket.gethostname()} ended with status {worker.returncode}. {' '.join(last)}"


def _forward(lines: Iterable[str], last: collections.deque[str]) -> None:
    """Copy the worker's log to that of the engine."""
    for line in lines:
        last.append(line.strip())
        with contextlib.suppress(OSError, ValueError):
            sys.stderr.write(line)


def _stop(worker: subprocess.Popen[str]) -> None:
    assert worker.stdin is not None
    worker.stdin.close()
    try:
        worker.wait(STOP_SECONDS)
    except subprocess.TimeoutExpired:
        worker.kill()
        worker.wait()


class IsthmusNodes:
    """An actor of Ray that owns the tasks of nodes, because only an actor can outlive its client.

    `cluster` is always a `Pool.cluster`. The nodes of a cluster lend their cpus while anyone in it asks.
    """

    def __init__(self, is_lasting: bool) -> None:
        self._is_lasting = is_lasting
        self._nodes: dict[str, tuple[str, asyncio.Task[str]]] = {}
        self._granted: set[str] = set()
        self._leases: dict[str, tuple[str, bool, float]] = {}
        self._change = asyncio.Event()
        self._expiry: asyncio.Task[None] | None = None

    async def start(self, cluster: str, name: str, order: Order, hold: Any, options: dict[str, Any]) -> None:
        """`hold` is `hold_ray_cpus` of the caller, whose release may be newer than that of this actor."""
        self._nodes[name] = cluster, asyncio.create_task(self._run(cluster, name, order, hold, options))

    async def _run(self, cluster: str, name: str, order: Order, hold: Any, options: dict[str, Any]) -> str:
        import ray

        own, function = ray.get_runtime_context().current_actor, ray.remote(hold)
        full: list[str] = []
        while True:
            avoiding = {"label_selector": {"ray.io/node-id": f"!in({','.join(full)})"}} if full else {}
            call = function.options(max_retries=0, **options, **avoiding).remote(own, cluster, name, order)
            answer = asyncio.wrap_future(call.future())
            try:
                await asyncio.wait([answer], timeout=AVOID_SECONDS)
                if full and not answer.done() and name not in self._granted:
                    full.clear()
                    continue
                machine, why = await asyncio.shield(answer)
                if not machine:
                    return str(why)
                full.append(machine)
            except ray.exceptions.TaskUnschedulableError:
                if not full:
                    raise
                full.clear()
            finally:
                if not answer.done():
                    # Otherwise asyncio logs that nobody has seen the cancellation.
                    answer.add_done_callback(lambda done: done.exception())
                    ray.cancel(call, force=True, recursive=False)
                await self.note_grant(name, False)

    async def stop(self, name: str) -> None:
        """End a node and forget it."""
        if node := self._nodes.pop(name, None):
            node[1].cancel()

    async def report(self, cluster: str) -> tuple[list[str], list[str], dict[str, str]]:
        """All living nodes, those of the cluster that wait for room, and why others of it have ended."""
        own = {name: run for name, (owner, run) in self._nodes.items() if owner == cluster}
        return (
            [name for name, (_, run) in self._nodes.items() if not run.done()],
            [name for name, run in own.items() if not run.done() and name not in self._granted],
            {name: str(run.exception() or run.result()) for name, run in own.items() if run.done()},
        )

    async def note_grant(self, name: str, is_granted: bool) -> None:
        """The worker of a node starts, or has ended."""
        (self._granted.add if is_granted else self._granted.discard)(name)
        self._leases.pop(name, None)
        self._announce()

    async def lend(self, cluster: str, asker: str, is_lending: bool) -> None:
        """Say what a pool or a node wants for the next `LEASE_SECONDS`."""
        self._expiry = self._expiry or asyncio.create_task(self._expire())
        before = self._is_lending(cluster)
        self._leases[asker] = cluster, is_lending, time.monotonic() + LEASE_SECONDS
        if self._is_lending(cluster) != before:
            self._announce()

    async def until(self, cluster: str, name: str, is_lending: bool) -> bool:
        """Wait until the node has to lend, or to hold. Returns False if it has ended instead."""
        while name in self._granted and self._is_lending(cluster) != is_lending:
            await self._change.wait()
        return name in self._granted

    def _is_lending(self, cluster: str) -> bool:
        return any(lease[:2] == (cluster, True) for lease in self._leases.values())

    def _announce(self) -> None:
        self._change.set()
        self._change.clear()

    async def _expire(self) -> None:
        while not self._is_lasting or self._leases or not all(run.done() for _, run in self._nodes.values()):
            await asyncio.sleep(STOP_SECONDS)
            self._leases = {who: lease for who, lease in self._leases.items() if lease[2] > time.monotonic()}
            self._announce()
        # Ray's own way to leave works only inside a call.
        os._exit(0)


def hold_ray_cpus(owner: Any, cluster: str, name: str, order: Order) -> tuple[str, str]:
    """The task of a node. Returns its machine if that has no room, or else the result of `serve`."""
    import ray

    context = ray.get_runtime_context()
    granted, place = context.get_assigned_resources(), context.get_node_id()
    machine = next(one["Resources"] for one in ray.nodes() if one["NodeID"] == place)
    share = machine.get("memory", 0) * granted.get("CPU", 0) / machine.get("CPU", 1)
    # A task that uses Ray then joins this cluster, and does not start another one.
    variables = {"RAY_ADDRESS": context.gcs_address, "RAY_ENABLE_AUTO_CONNECT": "1", "ISTHMUS_ON_RAY": "1"}
    if not granted.get("GPU"):
        variables["CUDA_VISIBLE_DEVICES"] = ""
    is_over, look_at, was_used = threading.Event(), 0.0, False

    def is_held() -> bool:
        nonlocal look_at, was_used
        if time.monotonic() >= look_at:
            is_used = _has_user_of_ray(str(os.getpid()))
            if is_used or was_used:
                owner.lend.remote(cluster, name, is_used)
            look_at, was_used = time.monotonic() + USE_SECONDS, is_used
        return not is_over.is_set()

    with contextlib.ExitStack() as stack:
        if not _claim_cpus(place, int(granted.get("CPU", 0)), int(machine.get("CPU", 0)), stack):
            return place, ""
        owner.note_grant.remote(name, True).future().result()
        thread = stack.enter_context(ThreadPoolExecutor(1))
        stack.callback(is_over.set)
        served = thread.submit(serve, order, int(granted.get("memory", share)), variables, is_held)
        served.add_done_callback(lambda _: owner.note_grant.remote(name, False))
        # Ray frees the cpus of a task while its main thread is in `ray.get`, but not for a future.
        while owner.until.remote(cluster, name, True).future().result():
            ray.get(owner.until.remote(cluster, name, False))
    return "", served.result()


def _claim_cpus(machine: str, count: int, total: int, stack: contextlib.ExitStack) -> bool:
    """Ray takes lent cpus for free ones, so the nodes of all pools on a machine count theirs by themselves.

    The name of an abstract socket is a lock that ends with its process. Nothing listens on it.
    """
    for cpu in range(total):
        if count:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as lock:
                lock.bind(f"\0isthmus-{machine}-{cpu}")
                stack.enter_context(lock.dup())
                count -= 1
    return not count


def _has_user_of_ray(process: str) -> bool:
    """Whether a descendant has mapped Ray's object store, as each does that is connected to Ray."""
    for thread in glob.glob(f"/proc/{process}/task/*/children"):
        for child in _read_if_alive(thread).split():
            maps = _read_if_alive(f"/proc/{child}/maps")
            if re.search(r"/plasma\w{6} \(deleted\)", maps) or _has_user_of_ray(child):
                return True
    return False


def _read_if_alive(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""


async def diagnose_on_dask(order: Order, version: str) -> str:
    """Takes neither a thread for tasks, which may all be busy, nor the worker's loop."""
    return await asyncio.to_thread(diagnose, order, version)


class _Holding:
    """What the tasks of one node share in a process of Dask. The worker runs in a thread beside them."""

    def __init__(self, host: Any, gpus: list[int]) -> None:
        self.host, self.gpus = host, gpus
        #: The latest turn of each rank, with Dask's state of its task.
        self.tasks: dict[int, tuple[int, Any]] = {}
        self.why, self.is_over = "", False

    def _states(self) -> set[str]:
        return {task.state for _, task in list(self.tasks.values())}

    def _is_held(self) -> bool:
        is_cancelled = self._states() & {"cancelled", "released", "forgotten", "error"}
        return not is_cancelled and self.host.status.name in {"running", "paused"}

    def run(self, order: Order, threads: int, memory: int) -> None:
        """Run the worker, once all tasks have had their threads."""
        try:
            while len(self.tasks) < threads:
                if not self._is_held():
                    return
                time.sleep(LOOK_SECONDS)
            visible = os.environ.get("CUDA_VISIBLE_DEVICES")
            names = map(str, self.gpus) if visible is None else _chosen(visible.split(","), self.gpus)
            self.why = serve(order, memory, {"CUDA_VISIBLE_DEVICES": ",".join(names)}, self._is_held)
        except Exception as error:
            self.why = repr(error)
        finally:
            self.is_over = True
        # This keeps the reason for the tasks that still wait for a thread.
        while self._is_held() and self._states() & {"ready", "constrained"}:
            time.sleep(LOOK_SECONDS)


def hold_dask_thread(
    name: str, rank: int, turn: int, next_key: str, order: Order | None, held: dict[str, Any]
) -> str | None:
    """One of the tasks of a node. Returns the result of `serve`, or None if a later turn has taken over."""
    from distributed import get_worker, secede

    host = get_worker()
    lock, nodes = vars(host).setdefault("isthmus_nodes", (threading.Lock(), weakref.WeakValueDictionary()))
    with lock:
        if (own := nodes.get(name)) is None:
            if order is None:
                return ""
            # Dask counts gpus, but does not say which ones a task has.
            taken = {place for other in nodes.values() if not other.is_over for place in other.gpus}
            gpus = int(held.get("GPU", 0))
            free = [place for place in range(len(taken) + gpus) if place not in taken]
            own = nodes[name] = _Holding(host, free[:gpus])
            threading.Thread(target=own.run, args=(order, held["CPU"], held["memory"]), daemon=True).start()
        if rank not in own.tasks or own.tasks[rank][0] < turn:
            own.tasks[rank] = turn, host.state.tasks[host.get_current_task()]
    if turn % 2:
        secede()
    while not own.is_over:
        with lock:
            if own.tasks[rank][0] > turn:
                return None
            # Dask creates the state of a task as "released".
            if (successor := host.state.tasks.get(next_key)) and successor.state != "released":
                own.tasks[rank] = turn + 1, successor
                return None
        time.sleep(LOOK_SECONDS)
    return str(own.why)


def _chosen(items: list[Any], places: list[int]) -> list[Any]:
    return [item for place, item in enumerate(items) if place in places]
