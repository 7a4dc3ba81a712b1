"""Passes environment variables to Ray's workers through Ray's store, which only its clients can read.

Ray writes the `env_vars` of a `runtime_env` to its logs and to the command line of each worker, where all
users of the machine see them. `driver.startup.sitecustomize` reads the store when a worker starts.
"""

from __future__ import annotations

import contextlib
import functools
import json
from typing import TYPE_CHECKING, Final

from isthmus_bridge.engines.ray.driver.startup import sitecustomize as startup
from isthmus_bridge.engines.ray.private_names import RAY

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["has_image", "of_client", "of_devices", "store"]

_BESIDE_THE_TABLE: Final = {
    "HIP_VISIBLE_DEVICES": "GPU", "ONEAPI_DEVICE_SELECTOR": "GPU", "ROCR_VISIBLE_DEVICES": "GPU",
    "TPU_VISIBLE_DEVICES": "TPU",
}  # fmt: skip
"""Ray's table has one variable for each kind of device. These select AMD's, Intel's and Google's too."""


@functools.cache
def of_devices() -> Mapping[str, str]:
    """The variables that select the devices which Ray assigns, each with the name of Ray's resource."""
    resources = dict(_BESIDE_THE_TABLE)
    for manager in RAY.accelerator_managers():
        # AMD's manager raises if it dislikes this process's variables, and Apple's has no variable.
        with contextlib.suppress(RuntimeError, ValueError):
            if name := manager.get_visible_accelerator_ids_env_var():
                resources[name] = manager.get_resource_name()
    return resources


def of_client(env: Mapping[str, str]) -> dict[str, str]:
    """What workers get of a client's `env`, also for the tasks and actors that its calls start.

    Ray tries for ever to start a worker that cannot run, so Ray's own settings stay as they are, and those
    of Python are only set once it runs.
    """
    return {
        startup.LATER * name.startswith("PYTHON") + name: value
        for name, value in env.items()
        if name not in of_devices() and not name.startswith("RAY_")
    }


def store(key: str, variables: Mapping[str, str | None]) -> None:
    """Keep variables for the workers that have this key. None removes a variable.

    They stay as long as the cluster, because a detached actor may start a worker at any time.
    """
    RAY.kv_put((startup.KEY_PREFIX + key).encode(), json.dumps(variables).encode())


def has_image(environment: Mapping[str, object]) -> bool:
    """Whether a `runtime_env` names a container. Ray then allows no files, and so no `sitecustomize`."""
    return bool(environment.get("image_uri") or environment.get("container"))
