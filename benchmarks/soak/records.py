"""The logs that a soak is judged by: a file for each process, with a JSON object on each line.

A task is known by its *key*: the name of its client and its position there, such as `client-1.3/17`. Times
are those of `time.monotonic`, which all processes of a machine share. The field `event` is one of:

    submitted   key, at, once, inputs               by a client, before it calls `submit`
    accepted    keys                                by a client, after `flush`
    executed    key, token, inputs                  by an executor, when the function begins
    told        key, at, since, token or error      by the client that submitted the task at `since`
    found       key, token or error                 by the successor of a killed client
    stored      key, token or error                 by the last reader, after a restart from Redis's disk
    closed      client                              by a client that has waited for all its tasks
    fault       kind, at                            by the soak, as are the next two
    trouble     what                                a process ended by itself, or the cluster hung
    ended       at                                  the clients are told to stop
"""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

Record = dict[str, Any]


class Log:
    """Writes without a buffer, so that a kill loses no record."""

    def __init__(self, folder: Path, name: str) -> None:
        self.descriptor = os.open(folder / f"{name}.jsonl", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)

    def write(self, event: str, **fields: Any) -> None:
        os.write(self.descriptor, json.dumps({"event": event, **fields}).encode() + b"\n")


def read(path: Path, last_bytes: int | None = None) -> list[Record]:
    """The records of a log, or those near its end. A kill may have cut the last line, which is left out."""
    if not path.exists():
        return []
    with path.open("rb") as file:
        if last_bytes is not None and path.stat().st_size > last_bytes:
            file.seek(-last_bytes, os.SEEK_END)
            file.readline()
        return [json.loads(line) for line in file.read().split(b"\n")[:-1]]


def read_all(folder: Path) -> list[Record]:
    """The records of all processes."""
    return [record for path in sorted(folder.glob("*.jsonl")) for record in read(path)]
