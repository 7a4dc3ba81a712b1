"""The record of a run, and its files.

Each run of a pipeline has a folder `runs/NUMBER`. Its `run.json` is replaced by a rename whenever steps start
or end. It is an object with `version` (1), `number`, `started` (ISO 8601), `status`, `seconds`, `parameters`
and `steps`. Each step follows its inputs, and has `name`, `inputs`, `language`, `status`, `seconds`,
`backend`, `task_id`, `detail`, `metrics` and, unless it is older, `host`. At a URL, a run writes the empty
object `claim-RANDOM` into the folder of the next number. If a listing then shows only that claim, the empty
object `begun` takes the number; otherwise the run removes its claim and tries again. The files follow when
the run ends, with `run.json` last. A metric that is not finite is the text `nan`, `inf` or `-inf`. Unknown
fields are ignored, and a record of another version is left out with a warning.

The running process holds an `flock` on the file `lock`. A record with the status `running` and no such lock
is read as `killed`. `python/tests/ml/pipeline-run-1.json` is a record of version 1.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import math
import os
import reprlib
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.runtime.files.names import shown, without_secrets

from .limits import RECALLED_RUNS, RECORDED_CHARACTERS_MAX

_VERSION: Final = 1
RECORD: Final = "run.json"
#: The process that makes a run holds a lock on this file, which the system releases if it is killed.
_LOCK: Final = "lock"


@dataclass
class StepRecord:
    """The record of one step in `Run.steps`, with its `name`, `backend`, `task_id` and `metrics`."""

    name: str
    inputs: list[str]
    """The steps whose values it takes."""
    language: str
    """One of "python", "swift" and "command"."""
    status: str = "waiting"
    """First "waiting" and "running"; at the end "computed", "cached", "failed", "skipped" or "stopped"."""
    seconds: float | None = None
    """How long its task ran; for a cached step, how long loading took."""
    backend: str = ""
    task_id: str = ""
    detail: str = ""
    """The error, or why the value was not stored."""
    metrics: dict[str, float] = field(default_factory=dict)
    host: str = ""
    """The machine of the worker that has stored or loaded its value, if that is known."""


@dataclass
class Record:
    """See `Run`."""

    number: int
    started: str
    parameters: dict[str, Any]
    steps: list[StepRecord]
    status: str = "running"
    seconds: float = 0.0

    def end(self, status: str) -> None:
        """Set the last status of the run, and of the steps that have not ended."""
        self.status = status
        for step in self.steps:
            step.status = {"waiting": "skipped", "running": "stopped"}.get(step.status, step.status)


class _Description(reprlib.Repr):
    """Secrets go before a text is cut, which could leave them without their URL."""

    def repr_str(self, x: str, level: int) -> str:
        return super().repr_str(shown(x), level)

    def repr_instance(self, x: Any, level: int) -> str:
        with contextlib.suppress(Exception):
            if "://" in (text := repr(x)):
                return without_secrets(text)
        return super().repr_instance(x, level)


def recorded(value: Any) -> Any:
    """A parameter as JSON: itself if it is small and plain, otherwise a description."""
    if getattr(value, "shape", None) == () and hasattr(value, "item"):
        value = value.item()
    if isinstance(value, os.PathLike):
        value = os.fspath(value)
    is_long = isinstance(value, (list, tuple, dict)) and len(value) > RECORDED_CHARACTERS_MAX
    with contextlib.suppress(TypeError, ValueError, RecursionError):
        if not is_long and len(text := json.dumps(value, allow_nan=False)) <= RECORDED_CHARACTERS_MAX:
            return json.loads(without_secrets(text))
    if isinstance(shape := getattr(value, "shape", None), tuple):
        return f"{type(value).__name__} of shape {tuple(shape)}"
    short = _Description()
    short.maxstring = short.maxother = RECORDED_CHARACTERS_MAX
    return short.repr(value)[:RECORDED_CHARACTERS_MAX]


def folders(runs: Path) -> list[Path]:
    """The folders of all runs, oldest first."""
    found = [path for path in runs.glob("*") if path.name.isascii() and path.name.isdigit()]
    return sorted(found, key=lambda path: int(path.name))


def hosts(runs: Path) -> dict[str, str]:
    """The latest machine of each step."""
    found: dict[str, str] = {}
    for folder in folders(runs)[-RECALLED_RUNS:]:
        with contextlib.suppress(ValueError, TypeError):
            if (record := load(folder)) is not None:
                found |= {step.name: step.host for step in record.steps if step.host}
    return found


@contextlib.contextmanager
def new_folder(runs: Path, lowest: int = 1) -> Iterator[Path]:
    """The folder of a new run, whose name is its number. The run counts as alive inside the block."""
    # Parameters may be secrets, and the results beside the records can run code.
    runs.parent.mkdir(0o700, parents=True, exist_ok=True)
    runs.mkdir(exist_ok=True)
    number = max([lowest - 1, *(int(path.name) for path in folders(runs))])
    while True:
        number += 1
        with contextlib.suppress(FileExistsError):
            (folder := runs / str(number)).mkdir()
            break
    with open(folder / _LOCK, "wb") as lock:
        # Some network file systems have no locks. A killed run then stays "running".
        with contextlib.suppress(OSError):
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield folder
    (folder / _LOCK).unlink(missing_ok=True)


def write(path: Path, text: str) -> None:
    """Replace a file, so that readers see it whole."""
    draft = path.with_name(f"{path.name}.draft")
    draft.write_text(text, encoding="utf-8", errors="backslashreplace")
    draft.replace(path)


def save(folder: Path, record: Record) -> None:
    """Write the record of a run."""
    content = {"version": _VERSION, **asdict(record)}
    for step in content["steps"]:
        # JSON has no NaN and no infinity.
        step["metrics"] = {
            name: one if math.isfinite(one) else str(one) for name, one in step["metrics"].items()
        }
    write(folder / RECORD, json.dumps(content, indent=1) + "\n")


def load(folder: Path) -> Record | None:
    """None if the run has written nothing yet. Raises `ValueError` if the record cannot be read."""
    # Asked first, because a run that ends in between would otherwise look killed.
    is_alive = _is_alive(folder)
    try:
        content = json.loads((folder / RECORD).read_bytes())
        if content["version"] != _VERSION:
            raise ValueError(f"it has the version {content['version']!r}; upgrade Isthmus to read it")
        steps = [StepRecord(**_known(StepRecord, step)) for step in content["steps"]]
        for step in steps:
            step.metrics = {
                name: float(one) if isinstance(one, str) else one for name, one in step.metrics.items()
            }
        record = Record(**{**_known(Record, content), "steps": steps})
    except FileNotFoundError:
        return None
    except (OSError, KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from error
    if record.status == "running" and not is_alive:
        record.end("killed")
    return record


def _known(kind: Any, content: dict[str, Any]) -> dict[str, Any]:
    return {one.name: content[one.name] for one in fields(kind) if one.name in content}


def _is_alive(folder: Path) -> bool:
    try:
        with open(folder / _LOCK, "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return False
    except OSError:
        return True
    return False
