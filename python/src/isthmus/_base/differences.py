"""Says in errors which versions differ between a worker and this program."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from isthmus_bridge.base import advice
from isthmus_bridge.tasks import missing_libraries


def in_traceback(text: str) -> str:
    """The differences from the worker that the traceback names last, and their cure; empty without any."""
    lines = missing_libraries.LINE.findall(text)
    if not lines:
        return ""
    host, python, versions = lines[-1]
    there = dict(pair.split(" ") for pair in versions.split(", "))
    return _compared(host, there, is_built=advice.is_built(python))


def of_result(error: BaseException, survey: Mapping[str, Any]) -> str:
    """Where a result was made whose unpickling has raised `error`, and what differs there."""
    host, packages = survey["host"], survey["packages"]
    place = f"It ran on {host}."
    if isinstance(error, ModuleNotFoundError) and "." not in (error.name or "."):
        name = str(error.name).lower().replace("_", "-")
        if name not in packages:
            return place
        return f"It ran on {host}, which has {name} {packages[name]}: install {name}=={packages[name]} here."
    names = {
        top: missing_libraries.version(top)[0] for top in missing_libraries.concerned(error, is_loading=True)
    }
    return _compared(host, {top: packages[name] for top, name in names.items() if name in packages}) or place


def _compared(host: str, there: Mapping[str, str], *, is_built: bool = False) -> str:
    """`there` has the versions of top-level modules."""
    differences, pins = {}, {}
    for top, theirs in there.items():
        name, own = missing_libraries.version(top)
        if own and own != theirs:
            differences[name or top] = f"{name or top} is {theirs} on {host} and {own} here"
            if name:
                pins[name] = f"{name}=={own}"
    if not differences:
        return ""
    cure = f"packages={json.dumps([*pins.values()])}" if pins else "py_modules=[...]"
    words = f"Versions differ: {'; '.join(differences.values())}."
    if is_built:
        return f"{words} Add yours to what the client asks for: {cure}."
    return f"{words} Install the same on both, or let the workers use yours with Client({cure})."
