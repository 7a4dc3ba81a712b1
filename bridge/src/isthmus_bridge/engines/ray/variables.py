"""Turns environment variables into the `env_vars` of a `runtime_env`."""

from __future__ import annotations

import contextlib
import functools
from typing import Final

from isthmus_bridge.engines.ray.private_names import RAY

__all__ = ["literal", "of_client", "of_devices", "warning"]

_BESIDE_THE_TABLE: Final = frozenset({
    "HIP_VISIBLE_DEVICES", "ONEAPI_DEVICE_SELECTOR", "ROCR_VISIBLE_DEVICES", "TPU_VISIBLE_DEVICES",
})  # fmt: skip
"""Ray's table has one variable for each kind of device. These select AMD's, Intel's and Google's too."""
_DOLLAR: Final = "$${ISTHMUS_NEVER_SET}"
"""Ray expands the variables in a value, and then drops the unknown ones. That leaves a plain `$` of this."""


@functools.cache
def of_devices() -> frozenset[str]:
    """The variables that select the devices which Ray assigns. In a `runtime_env`, they would override it."""
    names = set(_BESIDE_THE_TABLE)
    for manager in RAY.accelerator_managers():
        # AMD's manager raises if it dislikes this process's variables, and Apple's has no variable.
        with contextlib.suppress(RuntimeError, ValueError):
            if name := manager.get_visible_accelerator_ids_env_var():
                names.add(name)
    return frozenset(names)


def literal(value: str) -> str:
    """The text from which Ray makes exactly this value."""
    return value.replace("$", _DOLLAR)


def of_client(variables: dict[str, str]) -> dict[str, str]:
    """The `env_vars` for a client's `env`, which the tasks and actors that its calls start inherit.

    Ray tries for ever to start a worker that cannot run, so its own settings stay as they are until then.
    """
    found = {name: literal(value) for name, value in variables.items() if _is_inherited(name)}
    if "PATH" in found:
        # Ray looks for `bash` in it.
        found["PATH"] += ":${PATH}"
    return found


def warning(env: dict[str, str]) -> str:
    """What a client with this `env` has to know about the part that `of_client` leaves out; may be empty."""
    names = ", ".join(sorted(name for name in env if not _is_inherited(name)))
    return names and (
        f"tasks and actors that a call starts on Ray itself do not get {names} from the env of its client. "
        "If they need that, set it in the env_vars of their runtime_env"
    )


def _is_inherited(name: str) -> bool:
    return name not in of_devices() and not name.startswith(("PYTHON", "RAY_"))
