"""The latest result of each part. The pages are written from it alone."""

from __future__ import annotations

import json
import os
import platform
from dataclasses import asdict, dataclass
from pathlib import Path

from ..rows import Row

RECORD = "benchmarks/results.json"
VERSION = 2
_DEFAULTS = [("theirs", None), ("is_score", False)]


@dataclass
class Result:
    """The rows of a part, and how they were measured."""

    commands: list[str]
    day: str
    machine: str
    load: float | None
    """Before the whole run, whose own load would count otherwise."""
    is_complete: bool
    rows: list[Row]


#: By the name of the part.
Record = dict[str, Result]


def read(root: Path) -> Record:
    """The record of a repository."""
    document = json.loads((root / RECORD).read_text(encoding="utf-8"))
    if document.get("version") != VERSION:
        raise SystemExit(f"{RECORD} has version {document.get('version')}, and this program reads {VERSION}")
    return {
        name: Result(**found | {"rows": [Row(**row) for row in found["rows"]]})
        for name, found in document["parts"].items()
    }


def write(root: Path, record: Record) -> None:
    """Replace the record in one step, so that an interrupted run leaves a whole one."""
    parts = {name: asdict(result, dict_factory=_given) for name, result in sorted(record.items())}
    draft = (root / RECORD).with_suffix(".new")
    text = json.dumps({"version": VERSION, "parts": parts}, indent=1, ensure_ascii=False)
    draft.write_text(text + "\n", encoding="utf-8")
    draft.replace(root / RECORD)


def _given(fields: list[tuple[str, object]]) -> dict[str, object]:
    """The fields of a row that it may lack are left out."""
    return {name: value for name, value in fields if (name, value) not in _DEFAULTS}


def machine() -> str:
    """A description of this machine."""
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    names = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    processor = next(names, platform.machine())
    return (
        f"{processor}, {os.cpu_count()} cores, Linux {platform.release()}, Python {platform.python_version()}"
    )
