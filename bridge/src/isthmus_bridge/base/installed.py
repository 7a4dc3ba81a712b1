"""What a machine has installed, and which ports it reaches: the facts of `isthmus doctor`.

A worker runs this file as a script beside its executors, with a question in JSON as its input. So it imports
only the standard library.
"""

from __future__ import annotations

import json
import os
import re
import socket
import sys
import threading
import time
from typing import Any

__all__ = ["OPEN", "REFUSED", "SILENT", "UNKNOWN", "distribution", "installed", "reach"]

OPEN = "open"
REFUSED = "refused"
SILENT = "no answer"
UNKNOWN = "unknown name"


def distribution(folder: str) -> tuple[str, str]:
    """The normalised name and the version in the name of a folder of metadata, which may lack the latter."""
    name, _, rest = folder.rpartition(".")[0].partition("-")
    return re.sub(r"[_.]+", "-", name).lower(), rest.partition("-")[0]


def installed() -> dict[str, str]:
    """The versions of the distributions on the path. `importlib.metadata` would read a file for each."""
    found: dict[str, str] = {}
    for folder in filter(None, sys.path):
        try:
            entries = sorted(os.listdir(folder))
        except OSError:
            continue
        for entry in entries:
            name, version = distribution(entry)
            if version and entry.endswith((".dist-info", ".egg-info")):
                found.setdefault(name, version)
    return found


def reach(targets: list[tuple[str, int]], seconds: float) -> list[str]:
    """Connect to all at once, and send nothing. Returns one of the constants, or an error, for each."""
    found = [SILENT] * len(targets)

    def connect(place: int) -> None:
        host, port = targets[place]
        try:
            entries = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError):
            found[place] = UNKNOWN
            return
        for family, kind, _, _, address in entries:
            try:
                with socket.socket(family, kind) as connection:
                    # A silent address must leave time for the others.
                    connection.settimeout(seconds / len(entries))
                    connection.connect(address)
                found[place] = OPEN
                return
            except ConnectionRefusedError:
                found[place] = REFUSED
            except OSError as error:
                if found[place] != REFUSED:
                    found[place] = error.strerror or SILENT

    # Threads, because nothing else bounds the time for resolving a name.
    threads = [threading.Thread(target=connect, args=(place,), daemon=True) for place in range(len(targets))]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + seconds
    for thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))
    return found.copy()


def _answer(question: dict[str, Any]) -> dict[str, Any]:
    if "reach" in question:
        return {"reach": reach(question["reach"], question["seconds"])}
    return {"host": socket.gethostname(), "executable": sys.executable, "packages": installed()}


if __name__ == "__main__":
    sys.stdout.write(f"\n{json.dumps(_answer(json.load(sys.stdin)))}\n")
