"""A node on Ray is a task, because an actor cannot lend its cpus. One actor on the head owns these tasks.

A node that waits for room makes Ray's own autoscaler add a machine.
"""

from __future__ import annotations

import logging
import uuid
from collections.abc import Mapping
from typing import Any, Final

import ray
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from isthmus_bridge.engines.ray import probe as ray_probe
from isthmus_bridge.engines.ray.driver import adapter
from isthmus_bridge.engines.ray.private_names import RAY

from ..hosting.pool import CHECKED_MACHINES_MAX, Pool

NAMESPACE: Final = "isthmus-nodes"
#: The owner of all nodes that wait for the next leader. A change of its methods needs a new number.
LASTING_OWNER: Final = "isthmus_nodes_1"
#: Ray's smallest amount. On another machine, the owner would keep the autoscaler from removing it.
HEAD_SHARE: Final = 0.0001
#: Each node always has one call of the owner open, and Ray's default is 1,000.
OWNER_CALLS_MAX: Final = 100_000


class RayPool(Pool):
    """See `Pool`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        super().__init__(settings)
        ray_probe.check_server(self.place)
        ray.init(settings["address"], namespace=NAMESPACE, logging_level=logging.ERROR, log_to_driver=False)
        shared = {"name": LASTING_OWNER, "lifetime": "detached", "get_if_exists": True}
        self._owner = ray.remote(self.code.IsthmusNodes).options(
            num_cpus=0, resources={RAY.head_resource: HEAD_SHARE}, max_concurrency=OWNER_CALLS_MAX,
            **(shared if settings["lasting"] else {}),
        ).remote(settings["lasting"])  # fmt: skip
        self._id = uuid.uuid4().hex
        self._is_lending = False
        # The first lease also makes a lasting owner end when it is no longer needed.
        self._owner.lend.remote(self.cluster, self._id, False)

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
        options = {
            "num_cpus": rest.pop("CPU", 0), "num_gpus": rest.pop("GPU", 0),
            "memory": rest.pop("memory", None), "resources": rest, "name": name,
        }  # fmt: skip
        ray.get(self._owner.start.remote(self.cluster, name, order, self.code.hold_ray_cpus, options))

    def stop(self, name: str) -> None:
        ray.get(self._owner.stop.remote(name))

    def names(self) -> list[str]:
        self.lend_cpus(self._is_lending)
        living, waiting, ended = ray.get(self._owner.report.remote(self.cluster))
        for name, why in ended.items():
            self.note_end(name, " ".join(why.split()))
        self.note_waiting(waiting)
        return list(living)

    def lend_cpus(self, is_lending: bool) -> None:
        self._is_lending = is_lending
        ray.get(self._owner.lend.remote(self.cluster, self._id, is_lending))

    def driver_environment(self) -> dict[str, str]:
        return adapter.environment(self.place)

    def close(self) -> None:
        if self.settings["lasting"]:
            self.lend_cpus(False)
        else:
            ray.kill(self._owner)
        ray.shutdown()
