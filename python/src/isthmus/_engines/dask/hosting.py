"""A node on Dask is one long task for each of its cpus, all on one of Dask's workers.

Dask cannot give several threads to a task, and would queue a node behind another that never ends. So the
worker is chosen here. The keys of the tasks say what they hold, which lets all pools on the engine count the
room that is left. A task that is tied to its worker does not start a second time elsewhere.

A task lends its thread with `secede`, but Dask never counts it again, not even after `rejoin`. So the tasks
take turns: those of an even turn hold their threads, those of an odd one lend them, and each ends when its
successor has arrived.
"""

from __future__ import annotations

import json
import math
import uuid
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import distributed

from isthmus_bridge.engines.dask import tls as dask_tls
from isthmus_bridge.engines.dask.driver import adapter

from ..hosting.pool import CHECKED_MACHINES_MAX, Pool

PREFIX: Final = "isthmus_node-0@"
#: Dask expects tasks with the same first word to take equally long, so these count like running nodes.
SIGNAL_PREFIX: Final = "isthmus_node-1"
#: No worker has it, so the signals never run.
SIGNAL_RESOURCE: Final = "room-for-isthmus"
CONNECT_SECONDS: Final = 10
#: Ahead of ordinary tasks, so that a node does not hold some of its threads for long while it lacks others.
PRIORITY: Final = 1_000


class _Key(NamedTuple):
    """The key of a task of a node."""

    name: str
    #: The resources of the node as JSON. Only rank 0 names any.
    held: str
    rank: int
    turn: int
    cluster: str

    @classmethod
    def parse(cls, key: str) -> _Key:
        _, name, place, held = key.split("@", 3)
        rank, turn, cluster = place.split(".")
        return cls(name, held, int(rank), int(turn), cluster)

    def __str__(self) -> str:
        held = "{}" if self.rank else self.held
        return f"{PREFIX}{self.name}@{self.rank}.{self.turn}.{self.cluster}@{held}"


def _nodes(keys: Iterable[str]) -> list[_Key]:
    """The latest task of rank 0 of each node."""
    return list({key.name: key for key in sorted(map(_Key.parse, keys)) if key.rank == 0}.values())


class DaskPool(Pool):
    """See `Pool`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        super().__init__(settings)
        self._threads = self.demand["CPU"] = max(math.ceil(self.demand.get("CPU", 1)), 1)
        self._dask = dask_tls.connect(
            dask_tls.complete(self.place), is_first=True, timeout=CONNECT_SECONDS, name="isthmus-nodes"
        )
        self._unplaced: dict[str, Any] = {}
        #: The worker, the futures and the order of each node for which this process has submitted tasks.
        self._placed: dict[str, tuple[str, list[Any], Any]] = {}
        self._signals: list[Any] = []
        self._is_lending = False
        self._has_listed = False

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
        for address, futures, _ in self._placed.values():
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
                for node in _nodes(keys.get(address, ())):
                    room.subtract(json.loads(node.held))
            fitting = [address for address, room in rooms.items() if self.fits(room)]
            if not fitting:
                self._signal(self._missing_tasks(machines, rooms))
                return
            address, name = max(fitting, key=lambda one: rooms[one]["CPU"]), next(iter(self._unplaced))
            machine = machines[address]
            share = self.demand.get("memory", machine["memory"] * self._threads / machine["CPU"])
            held = json.dumps(self.demand | {"memory": 0 if share == math.inf else int(share)})
            self._placed[name] = address, [], self._unplaced.pop(name)
            # If Dask saw the node beside the signals that asked for it, it would add workers for both.
            self._signal(max(len(self._signals) - self._threads, 0))
            self._submit(_Key(name, held, 0, int(self._is_lending), self.cluster), address)
        self._signal(0)

    def _missing_tasks(self, machines: Mapping[str, Mapping[str, float]], rooms: Mapping[str, Any]) -> int:
        """An adaptive cluster grows to one thread for each long task, also if no node can use that thread."""
        offer = next(filter(self.fits, machines.values()), None)
        if offer is None:
            # One worker shows their size. If it is too small, more of them would not help.
            return 1
        each = int(min(offer[kind] / amount for kind, amount in self.demand.items()))
        unused = sum(room["CPU"] for room in rooms.values())
        return int(unused + math.ceil(len(self._unplaced) / each) * offer["CPU"])

    def _signal(self, count: int) -> None:
        # With the setting `no-workers-timeout`, Dask ends them after a while.
        waiting = [one for one in self._signals if not one.done()]
        if surplus := waiting[count:]:
            # Dask hears of this before later submissions, which can overtake the release of a dropped future.
            self._dask.cancel(surplus)
        self._signals = waiting[:count]
        self._signals += [
            self._dask.submit(int, key=SIGNAL_PREFIX + uuid.uuid4().hex, resources={SIGNAL_RESOURCE: 1})
            for _ in range(count - len(self._signals))
        ]

    def _submit(self, node: _Key, address: str) -> None:
        _, futures, order = self._placed.setdefault(node.name, (address, [], None))
        held = json.loads(node.held)
        named = {kind: amount for kind, amount in held.items() if kind not in {"CPU", "memory"}}
        new = [
            self._dask.submit(
                self.code.hold_dask_thread, node.name, rank, node.turn,
                str(node._replace(rank=rank, turn=node.turn + 1)), order, held,
                key=str(node._replace(rank=rank)), workers=[address], retries=0,
                resources=None if rank else named or None, priority=PRIORITY, fifo_timeout=0,
            )
            for rank in range(held["CPU"])
        ]  # fmt: skip
        if self.settings["lasting"]:
            distributed.fire_and_forget(new)
        futures += new

    def lend_cpus(self, is_lending: bool) -> None:
        self._is_lending = is_lending
        for address, keys in self._keys().items():
            for node in _nodes(keys):
                is_adopted = self.settings["lasting"] and node.cluster == self.cluster
                if (node.name in self._placed or is_adopted) and node.turn % 2 != is_lending:
                    self._submit(node._replace(turn=node.turn + 1), address)

    def stop(self, name: str) -> None:
        self._unplaced.pop(name, None)
        keys = [key for some in self._keys().values() for key in some if key.split("@")[1] == name]
        own = self._placed.pop(name)[1] if name in self._placed else []
        self._dask.cancel([*own, *(distributed.Future(key, self._dask) for key in keys)], force=True)

    def names(self) -> list[str]:
        if not self._has_listed:
            # An earlier leader may have ended while its nodes were lending.
            self.lend_cpus(self._is_lending)
            self._has_listed = True
        keys = self._keys()
        for name, (address, futures, _) in list(self._placed.items()):
            if address not in keys:
                self.note_end(name, f"Dask has lost its worker {address}")
                continue
            for future in [one for one in futures if one.done()]:
                if (why := _outcome(future)) is not None:
                    self.note_end(name, why)
                    break
                futures.remove(future)
            if not futures:
                # Another pool of this scheduler has submitted the next turn, and reports the end.
                del self._placed[name]
        self._place()
        self.note_waiting(self._unplaced)
        return [
            *self._unplaced,
            *self._placed,
            *(key.split("@")[1] for some in keys.values() for key in some),
        ]

    def driver_environment(self) -> dict[str, str]:
        return adapter.environment(self._dask)

    def close(self) -> None:
        # Dask cancels the tasks of a client that has left.
        self._dask.close()


def _outcome(future: Any) -> str | None:
    if future.cancelled():
        return "it was cancelled in Dask"
    try:
        why: str | None = future.result(CONNECT_SECONDS)
    except Exception as error:
        return repr(error)
    return why
