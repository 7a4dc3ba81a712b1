"""A node on Dask is one long task for each of its cpus, all on one of Dask's workers.

Dask cannot give several threads to a task, and would queue a node behind another that never ends. So the
worker is chosen here. The keys of the tasks say what they hold, which lets all pools on the engine count the
room that is left. A task that is tied to its worker does not start a second time elsewhere.
"""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Mapping
from typing import Any, Final

import distributed

from isthmus_bridge.backends import dask_tls

from .pool import CHECKED_MACHINES_MAX, Pool

#: A key is this, the node's name, the task's rank and its resources as JSON, with `@` between them.
PREFIX: Final = "isthmus_node-0@"
CONNECT_SECONDS: Final = 10
#: Ahead of ordinary tasks, so that a node does not hold some of its threads for long while it lacks others.
PRIORITY: Final = 1_000


class DaskPool(Pool):
    """See `Pool`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        super().__init__(settings)
        self._threads = self.demand["CPU"] = max(math.ceil(self.demand.get("CPU", 1)), 1)
        self._dask = dask_tls.connect(
            dask_tls.complete(self.place), is_first=True, timeout=CONNECT_SECONDS, name="isthmus-nodes"
        )
        self._unplaced: dict[str, Any] = {}
        #: The worker and the futures of each node that this process has started.
        self._placed: dict[str, tuple[str, list[Any]]] = {}
        self._signal: Any = None

    def _machines(self) -> dict[str, dict[str, float]]:
        return {
            address: {**one["resources"], "CPU": one["nthreads"], "memory": one["memory_limit"] or math.inf}
            for address, one in self._dask.scheduler_info(n_workers=-1)["workers"].items()
            if one["status"] == "running"
        }

    def _keys(self) -> dict[str, set[str]]:
        """Those of all nodes, by worker."""
        found = {
            address: {key for key in keys if isinstance(key, str) and key.startswith(PREFIX)}
            for address, keys in self._dask.processing().items()
        }
        # Dask's scheduler may not have heard of the latest.
        for address, futures in self._placed.values():
            found.get(address, set()).update(future.key for future in futures)
        return found

    def diagnose(self, order: Any, version: str) -> list[str]:
        chosen = [address for address, room in self._machines().items() if self.fits(room)]
        if not chosen:
            return []
        probe = self.code.diagnose_on_dask
        return list(self._dask.run(probe, order, version, workers=chosen[:CHECKED_MACHINES_MAX]).values())

    def start(self, name: str, order: Any) -> None:
        self._unplaced[name] = order
        self._place()

    def _place(self) -> None:
        while self._unplaced:
            machines, keys = self._machines(), self._keys()
            rooms: dict[str, Any] = {address: Counter(offer) for address, offer in machines.items()}
            for address, room in rooms.items():
                for key in keys.get(address, ()):
                    room.subtract(json.loads(key.split("@", 3)[3]))
            fitting = [address for address, room in rooms.items() if self.fits(room)]
            if not fitting:
                # An adaptive cluster grows only for tasks that it knows.
                self._signal = self._signal or self._dask.submit(int, pure=False)
                return
            address = max(fitting, key=lambda one: rooms[one]["CPU"])
            self._submit(next(iter(self._unplaced)), address, machines[address])
        self._signal = None

    def _submit(self, name: str, address: str, machine: Mapping[str, float]) -> None:
        order = self._unplaced.pop(name)
        share = self.demand.get("memory", machine["memory"] * self._threads / machine["CPU"])
        memory = 0 if share == math.inf else int(share)
        held = json.dumps(self.demand | {"memory": memory})
        named = {kind: amount for kind, amount in self.demand.items() if kind not in {"CPU", "memory"}}
        futures = [
            self._dask.submit(
                self.code.hold_dask_thread, order, rank, self._threads, memory, int(named.get("GPU", 0)),
                key=f"{PREFIX}{name}@{rank}@{'{}' if rank else held}", workers=[address], retries=0,
                resources=None if rank else named or None, priority=PRIORITY,
            )
            for rank in range(self._threads)
        ]  # fmt: skip
        if self.settings["lasting"]:
            distributed.fire_and_forget(futures)
        self._placed[name] = address, futures

    def stop(self, name: str) -> None:
        self._unplaced.pop(name, None)
        if name in self._placed:
            futures = self._placed.pop(name)[1]
        else:
            keys = [key for some in self._keys().values() for key in some if key.split("@")[1] == name]
            futures = [distributed.Future(key, self._dask) for key in keys]
        self._dask.cancel(futures, force=True)

    def names(self) -> list[str]:
        keys = self._keys()
        for name, (address, futures) in list(self._placed.items()):
            if address not in keys:
                self.note_end(name, f"Dask has lost its worker {address}")
            elif futures[0].done():
                self.note_end(name, _outcome(futures[0]))
        self._place()
        self.note_waiting(self._unplaced)
        return [
            *self._unplaced,
            *self._placed,
            *(key.split("@")[1] for some in keys.values() for key in some),
        ]

    def close(self) -> None:
        # Dask cancels the tasks of a client that has left.
        self._dask.close()


def _outcome(future: Any) -> str:
    if future.cancelled():
        return "it was cancelled in Dask"
    try:
        return str(future.result(CONNECT_SECONDS))
    except Exception as error:
        return repr(error)
