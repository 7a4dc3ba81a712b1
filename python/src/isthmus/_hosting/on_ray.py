"""A node on Ray is a named actor. One that waits for room makes Ray's own autoscaler add a machine."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Mapping
from typing import Any, Final

import ray
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from isthmus_bridge.backends import ray_probe

from .pool import CHECKED_MACHINES_MAX, Pool

NAMESPACE: Final = "isthmus-nodes"


class RayPool(Pool):
    """See `Pool`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        super().__init__(settings)
        ray_probe.check_server(self.place)
        ray.init(settings["address"], namespace=NAMESPACE, logging_level=logging.ERROR, log_to_driver=False)
        self._class = ray.remote(self.code.IsthmusNode)
        #: The actors that this process has made, each with its calls of `granted` and `ended`.
        self._actors: dict[str, tuple[Any, Any, Any]] = {}

    def diagnose(self, order: Any, version: str) -> list[str]:
        machines = [one["NodeID"] for one in ray.nodes() if one["Alive"] and self.fits(one["Resources"])]
        # Without a cpu, it also runs on a machine that is full.
        probe = ray.remote(num_cpus=0)(self.code.diagnose)
        places = [NodeAffinitySchedulingStrategy(one, soft=True) for one in machines[:CHECKED_MACHINES_MAX]]
        return list(
            ray.get([probe.options(scheduling_strategy=one).remote(order, version) for one in places])
        )

    def start(self, name: str, order: Any) -> None:
        rest = dict(self.demand)
        actor = self._class.options(
            name=name, lifetime="detached" if self.settings["lasting"] else None, max_restarts=0,
            num_cpus=rest.pop("CPU", 0), num_gpus=rest.pop("GPU", 0), memory=rest.pop("memory", None),
            resources=rest,
        ).remote(order)  # fmt: skip
        self._actors[name] = actor, actor.granted.remote(), actor.ended.remote()

    def stop(self, name: str) -> None:
        own = self._actors.pop(name, None)
        # Ray raises it for a name that no living actor has.
        with contextlib.suppress(ValueError):
            ray.kill(own[0] if own else ray.get_actor(name))

    def names(self) -> list[str]:
        calls = [call for _, *both in self._actors.values() for call in both]
        done = set(ray.wait(calls, num_returns=len(calls), timeout=0)[0]) if calls else set()
        for name, (_, _, ended) in list(self._actors.items()):
            if ended in done:
                try:
                    why = ray.get(ended)
                except ray.exceptions.RayError as error:
                    why = " ".join(str(error).split())
                self.note_end(name, why)
        self.note_waiting(name for name, (_, granted, _) in self._actors.items() if granted not in done)
        return [*self._actors, *ray.util.list_named_actors()]

    def close(self) -> None:
        if not self.settings["lasting"]:
            for name in list(self._actors):
                self.stop(name)
        ray.shutdown()
