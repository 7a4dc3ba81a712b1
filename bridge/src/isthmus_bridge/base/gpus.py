"""Whoever assigns GPUs to tasks also sets the variables that select them. A program cannot choose others."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["VARIABLES", "permitted"]

VARIABLES: Final = ("CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES")
"""`ROCR_VISIBLE_DEVICES` is not set. HIP numbers only the devices that it leaves, so both would select."""

# Read once, because the environment of a session must not change it.
_IS_WORKER_ASSIGNING: Final = os.environ.get("ISTHMUS_ASSIGNS_GPUS") == "1"


def permitted(variables: Mapping[str, str]) -> dict[str, str]:
    """The variables to set in this process. Raises `ValueError` if they would select other GPUs."""
    if variables.keys().isdisjoint(VARIABLES) or not (_IS_WORKER_ASSIGNING or _is_engine_assigning()):
        return dict(variables)
    for name in VARIABLES:
        if variables.get(name, "") not in ("", "-1", os.environ.get(name)):
            raise ValueError(
                f"{name} cannot be set on a worker that offers GPUs: each task sees the GPUs that were "
                "assigned to it. Leave it out, and ask for GPUs in the option `resources`"
            )
    # A worker of Isthmus already hides them from the tasks that ask for none.
    hidden = VARIABLES if _IS_WORKER_ASSIGNING else ()
    return {name: value for name, value in variables.items() if name not in hidden}


def _is_engine_assigning() -> bool:
    if "_isthmus" in sys.modules:
        return False
    ray = sys.modules.get("ray")
    if ray is not None and ray.is_initialized():
        return bool(ray.cluster_resources().get("GPU"))
    # The workers of other engines get their GPUs when they are started, as from dask-cuda or Slurm.
    return any(name in os.environ for name in VARIABLES)
