"""Checks what a call asks of an engine.

Engines keep a task that no machine can run in their queue for ever, so such a call is refused here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from isthmus_bridge.backends.base import BackendError, Health

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from isthmus_bridge.backends.base import Backend, Options

__all__ = ["health", "problem", "total"]


def total(machines: Sequence[Mapping[str, float]]) -> dict[str, float]:
    """The sum of each resource."""
    found: dict[str, float] = {}
    for machine in machines:
        for name, amount in machine.items():
            found[name] = found.get(name, 0) + amount
    return found


def health(title: str, asked: Mapping[str, float], machines: Sequence[Mapping[str, float]]) -> Health:
    """Whether a connected engine can run calls that need what its address says."""
    if not machines:
        return Health(False, f"{title} has no workers")
    try:
        _check_resources(asked, machines)
    except BackendError as error:
        return Health(False, f"{title} cannot run a call with the resources in its address: {error}")
    return Health(True)


def problem(backend: Backend, options: Options) -> str:
    """Why the engine cannot run a call with these options; empty if it can."""
    if not options.resources and not options.engine_json:
        return ""
    try:
        _check_resources(dict(options.resources), backend.machines())
        _check_names(options, backend.option_names)
        backend.check_options(options)
    except BackendError as error:
        return str(error)
    return ""


def _check_resources(asked: Mapping[str, float], machines: Sequence[Mapping[str, float]]) -> None:
    # An engine that does not count cpus leaves that to the scheduler.
    counted = [name for name in asked if name != "cpu" or any(name in machine for machine in machines)]
    if counted and not any(all(asked[name] <= one.get(name, 0) for name in counted) for one in machines):
        amounts = ", ".join(f"{asked[name]:g} {name}" for name in counted)
        raise BackendError(f"it needs {amounts}, which no single machine of the engine has: ask for less")


def _check_names(options: Options, known: Sequence[str]) -> None:
    for name in options.engine():
        if name not in known:
            words = f"it knows {', '.join(known)}" if known else "it has none"
            raise BackendError(f"backend_options: this backend has no option {name!r}; {words}")
