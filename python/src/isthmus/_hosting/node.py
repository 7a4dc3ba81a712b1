"""What runs in a process of Ray or Dask: a worker as its child, for as long as it holds the resources.

The engine gets this file as text, because it may lack isthmus. So the file imports none of the package.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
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


class IsthmusNode:
    """An actor of Ray. It starts and ends without a call, so its creator's death cannot leave it idle."""

    def __init__(self, order: Order) -> None:
        import ray

        context = ray.get_runtime_context()
        granted = context.get_assigned_resources()
        machine = next(one["Resources"] for one in ray.nodes() if one["NodeID"] == context.get_node_id())
        share = machine.get("memory", 0) * granted.get("CPU", 0) / machine.get("CPU", 1)
        # A task that uses Ray then joins this cluster, and does not start another one.
        variables = {"RAY_ADDRESS": context.gcs_address}
        if not granted.get("GPU"):
            variables["CUDA_VISIBLE_DEVICES"] = ""
        self._why, self._is_over = "", threading.Event()
        arguments = (order, int(granted.get("memory", share)), variables)
        threading.Thread(target=self._live, args=arguments, daemon=True).start()

    def _live(self, order: Order, memory: int, variables: dict[str, str]) -> None:
        try:
            self._why = serve(order, memory, variables, lambda: True)
        except Exception as error:
            self._why = repr(error)
        self._is_over.set()
        # Time for the answer of `ended`. Ray's own way to leave works only inside a call.
        time.sleep(STOP_SECONDS)
        os._exit(0)

    def granted(self) -> None:
        """Returns once Ray has found room for the node."""

    def ended(self) -> str:
        """Waits for the result of `serve`."""
        self._is_over.wait()
        return self._why


async def diagnose_on_dask(order: Order, version: str) -> str:
    """Takes neither a thread for tasks, which may all be busy, nor the worker's loop."""
    return await asyncio.to_thread(diagnose, order, version)


class _Holding:
    """What the tasks of one node share in a process of Dask."""

    def __init__(self) -> None:
        self.ranks: set[int] = set()
        self.gpus: list[int] = []
        self.is_over = False


def hold_dask_thread(order: Order, rank: int, threads: int, memory: int, gpus: int) -> str:
    """One of the tasks of a node. The first runs the worker, once all have their threads."""
    from distributed import get_worker

    host = get_worker()
    task = host.state.tasks[host.get_current_task()]
    lock, nodes = vars(host).setdefault("isthmus_nodes", (threading.Lock(), weakref.WeakValueDictionary()))
    with lock:
        own = nodes.setdefault(order.option("--name"), _Holding())
        own.ranks.add(rank)
        if rank == 0:
            # Dask counts gpus, but does not say which ones a task has.
            taken = {place for other in nodes.values() if not other.is_over for place in other.gpus}
            own.gpus = [place for place in range(len(taken) + gpus) if place not in taken][:gpus]

    def is_held() -> bool:
        return not own.is_over and task.state == "executing" and host.status.name in {"running", "paused"}

    try:
        while rank > 0 or len(own.ranks) < threads:
            if not is_held():
                return ""
            time.sleep(LOOK_SECONDS)
        visible = os.environ.get("CUDA_VISIBLE_DEVICES")
        names = map(str, own.gpus) if visible is None else _chosen(visible.split(","), own.gpus)
        return serve(order, memory, {"CUDA_VISIBLE_DEVICES": ",".join(names)}, is_held)
    finally:
        own.is_over = True


def _chosen(items: list[Any], places: list[int]) -> list[Any]:
    return [item for place, item in enumerate(items) if place in places]
