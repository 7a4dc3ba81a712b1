"""Refuses a driver that asks for other devices, resources or labels than the Ray which it joins has.

After a plain `ray.init()`, these describe the new cluster. A job cannot have a part of a cluster to itself.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.engines.ray.variables import of_devices

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["check_arguments", "check_selection", "selections", "total"]

_NO_DEVICES: Final = frozenset({"", "-1"})


def check_arguments(declared: Mapping[str, Any], nodes: list[dict[str, Any]]) -> None:
    """Raise `ValueError` unless the cluster has what these arguments of `ray.init` declare."""
    amounts = {"GPU": declared["num_gpus"], **(declared["resources"] or {})}
    for resource, amount in amounts.items():
        if amount is not None and amount != (present := total(resource, nodes)):
            raise ValueError(
                f"ray.init declares {resource}={amount:g}, but this driver joins a Ray that has "
                f"{resource}={present:g}. Remove the argument, or use a Ray that was started with it"
            )
    labels = declared["labels"] or {}
    if labels and not any(labels.items() <= node["Labels"].items() for node in nodes):
        raise ValueError(
            f"ray.init declares the labels {labels}, but this driver joins a Ray in which no node has them. "
            "Remove the argument, or use a Ray that was started with it"
        )


def selections(variables: Mapping[str, str | None], nodes: list[dict[str, Any]]) -> dict[str, str | None]:
    """Those variables that select among devices which Ray assigns. On a worker, they would override Ray."""
    return {
        name: variables[name]
        for name, resource in of_devices().items()
        if name in variables and variables[name] not in _NO_DEVICES and total(resource, nodes)
    }


def check_selection(name: str, value: str | None, nodes: list[dict[str, Any]]) -> None:
    """Raise `ValueError` if Ray may assign a device that this value of the variable leaves out."""
    import ray
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    # It is local, so that it is pickled by value. Ray changes the variable in the worker's own environment.
    def of_raylet() -> str | None:
        with open(f"/proc/{os.getppid()}/environ", "rb") as file:
            return dict(os.fsdecode(one).partition("=")[::2] for one in file.read().split(b"\0")).get(name)

    resource, reader = of_devices()[name], ray.remote(num_cpus=0)(of_raylet)
    for node in nodes:
        if value is None or not (count := int(node["Resources"].get(resource, 0))):
            continue
        place = NodeAffinitySchedulingStrategy(node["NodeID"], soft=False)
        listed = ray.get(reader.options(scheduling_strategy=place).remote())
        devices = listed.split(",")[:count] if listed else list(map(str, range(count)))
        if not set(devices) <= set(value.replace(" ", "").split(",")):
            raise ValueError(
                f"this driver sets {name}={value}, but it joins a Ray that assigns the devices "
                f"{','.join(devices)} to tasks and actors. Set the variable where that Ray is started, as in "
                f"`{name}={value} isthmus run --drives ray -- ...`, and not in the driver or its client's env"
            )


def total(resource: str, nodes: list[dict[str, Any]]) -> float:
    """How much of a resource these nodes have together."""
    return float(sum(node["Resources"].get(resource, 0) for node in nodes))
