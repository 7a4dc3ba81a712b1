"""Compares the enums of this process with those that the plugin has compiled into Swift.

Another version of a package may give a number to another member. Other changes of a type are errors by
themselves, because fields and texts cross by their names.
"""

from __future__ import annotations

import functools
import json
import os
import sys
from typing import Any, Final

#: It lies beside the modules, and has the numbers of each enum's members under `module:name`.
FILE: Final = "isthmus-enums-1.json"


@functools.cache
def _unchecked() -> dict[str, dict[str, Any]]:
    found: dict[str, dict[str, Any]] = {}
    for path in filter(os.path.isfile, (os.path.join(folder, FILE) for folder in sys.path)):
        with open(path, encoding="utf-8") as file:
            found |= json.load(file)
    return found


def check() -> None:
    """Raise `TypeError` if an enum that is loaded has given one of those numbers another meaning."""
    unchecked = _unchecked()
    for place, built in list(unchecked.items()):
        module, _, path = place.partition(":")
        kind: Any = sys.modules.get(module)
        for name in path.split("."):
            kind = getattr(kind, name, None)
        if kind is None:
            continue
        present = {name: member.value for name, member in getattr(kind, "__members__", {}).items()}
        for name, number in built.items():
            if present.get(name) != number and (name in present or number in present.values()):
                raise TypeError(
                    f"Swift was built with {path}.{name} = {number}, but this worker's {module} numbers its "
                    "members otherwise: build with the version of the package that the workers have"
                )
        unchecked.pop(place, None)
