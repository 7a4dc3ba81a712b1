"""Turns environment variables into the `env_vars` of a `runtime_env`."""

from __future__ import annotations

from typing import Final

__all__ = ["OF_DEVICES", "literal", "of_client", "warning"]

OF_DEVICES: Final = frozenset({
    "ASCEND_RT_VISIBLE_DEVICES", "CUDA_VISIBLE_DEVICES", "HABANA_VISIBLE_MODULES", "HIP_VISIBLE_DEVICES",
    "NEURON_RT_VISIBLE_CORES", "ONEAPI_DEVICE_SELECTOR", "ROCR_VISIBLE_DEVICES", "TPU_VISIBLE_CHIPS",
})  # fmt: skip
"""Ray sets these to the devices that it assigns. In a `runtime_env`, they would override that."""
_DOLLAR: Final = "$${ISTHMUS_NEVER_SET}"
"""Ray expands the variables in a value, and then drops the unknown ones. That leaves a plain `$` of this."""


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
    return name not in OF_DEVICES and not name.startswith(("PYTHON", "RAY_"))
