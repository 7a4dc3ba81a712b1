"""The processes that a worker of an engine keeps for clients with an `env`; see `variables`.

Ray starts such processes itself, and Dask has its own kind. `Child` serves all other engines.
"""

from __future__ import annotations

import contextlib
import os
import pickle
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import TYPE_CHECKING, Any, Final, Protocol

import isthmus_bridge
from isthmus_bridge.backends.variables import DIGEST
from isthmus_bridge.base import gpus

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = [
    "IMPORT_BRIDGE", "STOP_SIGNAL", "Child", "Process", "Request", "StartError", "bridge", "run", "take_gpus",
]  # fmt: skip

IDLE_SECONDS: Final = 300.0
"""How long a process waits for another call. A new one has to repeat the imports and the initializer."""
IDLE_DIGESTS_MAX: Final = 4
"""A worker keeps idle processes for so many different `env`. Each may hold the memory of a whole program."""
ORDER_SECONDS: Final = 0.02
"""How soon a process hears that a call has to stop."""
EXIT_SECONDS: Final = 2.0
"""How long a process that is no longer needed may take to exit."""
IMPORT_BRIDGE: Final = """
import sys
if sources and "isthmus_bridge" not in sys.modules:
    space = {"__name__": "isthmus_boot"}
    exec(sources["isthmus_bridge.backends.boot"], space)
    sys.meta_path.insert(0, space["Carried"](sources))
sys.path += [one for one in folders if one not in sys.path]
"""
"""With the globals from `bridge`, this makes the package importable in another process."""
_START: Final = f"""
import pickle, sys
sys.path[:], names, arguments = pickle.load(sys.stdin.buffer)
exec({IMPORT_BRIDGE!r}, names)
from isthmus_bridge.backends.child import serve
serve(*arguments)
"""
STOP_SIGNAL: Final = signal.SIGURG
"""A process ignores it while it is still starting."""

Request = tuple[str, Any, dict[str, Any]]
"""The name of a group, its task, and further arguments of `remote.run`."""


class StartError(Exception):
    """The process cannot work with the variables of its client."""


class Process(Protocol):
    """Runs groups of calls for one `env`."""

    is_shared: bool
    """Whether it runs several groups at once."""

    def start(self, request: Request) -> Callable[[float], Any]:
        """Returns a function that waits so many seconds for the reply, and then returns None.

        That function raises `ConnectionError` if the process has died, or `StartError`.
        """

    def order(self, name: str, waiting: list[int], running: list[int]) -> None:
        """See `remote.order`."""

    def is_usable(self) -> bool:
        """False once it has died for good."""

    def end(self, seconds: float) -> None:
        """Let it exit within this time, and then kill it."""


def bridge() -> dict[str, Any]:
    """Where this process has its copy of the package from."""
    sources = getattr(isthmus_bridge.__spec__.loader, "sources", {})
    return {"sources": sources, "folders": [os.path.dirname(one) for one in isthmus_bridge.__path__]}


@dataclass(eq=False)
class _Entry:
    digest: str
    process: Process
    users: int = 0
    used_at: float = 0.0


class _Pool:
    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        self._lock = threading.Lock()
        self._entries: list[_Entry] = []
        self._is_watched = False
        self._gpu_users: set[str] = set()
        """The digests whose processes may hold a GPU."""

    def take_gpus(self, digest: str) -> None:
        """End the idle processes of other digests that may hold a GPU."""
        with self._lock:
            others = self._gpu_users - {digest}
            ending = [one for one in self._entries if one.digest in others and not one.users]
            self._entries = [one for one in self._entries if one not in ending]
            self._gpu_users = {digest, *(one.digest for one in self._entries if one.digest in others)}
        for one in ending:
            one.process.end(EXIT_SECONDS)

    @contextlib.contextmanager
    def use(self, variables: dict[str, str], make: Callable[[dict[str, str]], Process]) -> Iterator[Process]:
        """A process with these variables. After an exception, one that is not shared is killed."""
        with self._lock:
            fitting = (one for one in self._entries if one.digest == variables[DIGEST])
            free = (one for one in fitting if one.process.is_shared or not one.users)
            entry = next((one for one in free if one.process.is_usable()), None)
            if entry is None:
                entry = _Entry(variables[DIGEST], make(gpus.permitted(variables)))
                self._entries.append(entry)
            entry.users += 1
            if not self._is_watched:
                self._is_watched = True
                threading.Thread(target=self._watch, name="isthmus-idle", daemon=True).start()
        try:
            yield entry.process
        except BaseException:
            if not entry.process.is_shared:
                entry.process.end(0)
            raise
        finally:
            with self._lock:
                entry.users -= 1
                entry.used_at = time.monotonic()
            self._end_idle()

    def _watch(self) -> None:
        while True:
            time.sleep(IDLE_SECONDS / 10)
            self._end_idle()

    def _end_idle(self) -> None:
        with self._lock:
            idle = sorted((one for one in self._entries if not one.users), key=lambda one: -one.used_at)
            recent = list(dict.fromkeys(one.digest for one in idle))[:IDLE_DIGESTS_MAX]
            since = time.monotonic() - IDLE_SECONDS
            ending = [one for one in idle if one.digest not in recent or one.used_at < since]
            self._entries = [one for one in self._entries if one not in ending]
        for one in ending:
            one.process.end(EXIT_SECONDS)


_pool: Final = _Pool()
os.register_at_fork(after_in_child=_pool.forget)


def take_gpus(variables: dict[str, str]) -> None:
    """Calls with these variables are about to use a GPU, whose memory an idle process would keep."""
    _pool.take_gpus(variables.get(DIGEST, ""))


def run(
    variables: dict[str, str],
    make: Callable[[dict[str, str]], Process],
    request: Request,
    order: Callable[[], tuple[frozenset[int], frozenset[int]]],
) -> Any:
    """The reply of a process with these variables. `order` returns the calls that have to stop by now."""
    with _pool.use(variables, make) as process:
        told, wait, reply = (frozenset[int](), frozenset[int]()), None, None
        while reply is None:
            if (wanted := order()) != told:
                told = wanted
                process.order(request[0], list(told[0]), list(told[1]))
            wait = wait or process.start(request)
            reply = wait(ORDER_SECONDS)
        return reply


class Child:
    """A `Process` that runs its calls on its main thread. It ends with its parent."""

    is_shared = False

    def __init__(self, variables: dict[str, str]) -> None:
        requests, orders, replies = os.pipe(), os.pipe(), os.pipe()
        theirs = [requests[0], orders[0], replies[1]]
        self._requests = Connection(requests[1], readable=False)
        self._orders = Connection(orders[1], readable=False)
        self._replies = Connection(replies[0], writable=False)
        try:
            self._child = subprocess.Popen(
                [sys.executable, *["-S"] * sys.flags.no_site, "-c", _START],
                stdin=subprocess.PIPE, env=os.environ | variables, pass_fds=theirs, start_new_session=True,
            )  # fmt: skip
        finally:
            for descriptor in theirs:
                os.close(descriptor)
        prepare = pickle.dumps(_preparation())
        is_main = threading.get_native_id() == os.getpid()
        assert self._child.stdin is not None
        with contextlib.suppress(BrokenPipeError):
            self._child.stdin.write(pickle.dumps((sys.path, bridge(), (theirs, prepare, is_main))))
            self._child.stdin.flush()

    def start(self, request: Request) -> Callable[[float], Any]:
        """See `Process`."""
        with contextlib.suppress(BrokenPipeError):
            self._requests.send_bytes(pickle.dumps(request, 5))
        return self._wait

    def _wait(self, seconds: float) -> Any:
        # A process that the call has forked may keep the pipe open.
        if not self._replies.poll(seconds) and self.is_usable():
            return None
        with contextlib.suppress(EOFError, OSError):
            if self._replies.poll(0):
                reply = pickle.loads(self._replies.recv_bytes())
                if isinstance(reply, str):
                    raise StartError(reply)
                return reply
        self.end(EXIT_SECONDS)
        raise ConnectionError(f"it has ended with status {self._child.returncode}")

    def order(self, name: str, waiting: list[int], running: list[int]) -> None:
        """See `Process`."""
        with contextlib.suppress(BrokenPipeError):
            self._orders.send((name, waiting, running))
        self._child.send_signal(STOP_SIGNAL)

    def is_usable(self) -> bool:
        """See `Process`."""
        return self._child.poll() is None

    def end(self, seconds: float) -> None:
        """See `Process`."""
        for one in (self._requests, self._orders, self._replies):
            one.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(seconds)
        if self.is_usable():
            os.killpg(self._child.pid, signal.SIGKILL)
        self._child.wait()
        assert self._child.stdin is not None
        with contextlib.suppress(BrokenPipeError):
            self._child.stdin.close()


def _preparation() -> Callable[[], None] | None:
    """What gives a child the state that calls count on in this worker."""
    if "celery" not in sys.modules:
        return None
    from isthmus_bridge.engines.celery.own_process import app_loader

    return app_loader()
