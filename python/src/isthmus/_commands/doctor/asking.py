"""Asks the scheduler and its workers about themselves. Each step asks all at once, for a limited time."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from ..._services import checks
from ..._services.calls import Calls
from ...errors import ClusterError


@dataclass(eq=False)
class Peer:
    """The scheduler or a worker. What is not known is empty."""

    #: Its name in the report.
    label: str
    host: str
    session: str = ""
    python: str = ""
    cloudpickle: str = ""
    #: The engine for which it stands.
    backend: str = ""
    #: Whether it takes questions, which the worker of an engine does not, and why it has not answered one.
    answers: bool = True
    trouble: str = ""
    version: str = ""
    #: The least and the most seconds that its clock may be ahead of this machine's.
    ahead: tuple[float, float] | None = None
    #: The addresses "objects", "chunks" and "caches", and where it has reached the "scheduler".
    ports: dict[str, str] = field(default_factory=dict)
    packages: dict[str, str] | None = None

    def note_time(self, microseconds: int, asked: float) -> None:
        """It has read its clock between `asked` and now."""
        self.ahead = microseconds / 1e6 - time.time(), microseconds / 1e6 - asked


def gather(calls: Calls, seconds: float) -> tuple[Peer, list[Peer]]:
    """The scheduler and the workers. Raises `ClusterError` if the scheduler does not answer."""
    asked = time.time()
    listing = checks.answer(calls, checks.send(calls), time.monotonic() + seconds)
    scheduler = Peer("the scheduler", listing["host"], version=listing["version"])
    scheduler.note_time(listing["time"], asked)
    scheduler.ports["chunks"] = listing["chunks"]
    workers = _workers(listing["workers"])
    _ask_facts(calls, workers, seconds)
    for worker, report in ask(calls, {one: {} for one in workers if one.python}, seconds):
        worker.packages = report["packages"]
    # By now, the caches have opened their ports, and no silent worker blurs the times of the others.
    _ask_facts(calls, workers, seconds)
    return scheduler, workers


def ask(
    calls: Calls, surveys: Mapping[Peer, Mapping[str, object] | None], seconds: float
) -> Iterator[tuple[Peer, Any]]:
    """The answers of workers. One that fails gets a `trouble`, and is not asked again."""
    deadline = time.monotonic() + seconds
    able = [worker for worker in surveys if worker.answers and not worker.trouble]
    for worker, call in [(one, checks.send(calls, one.session, surveys[one])) for one in able]:
        try:
            yield worker, checks.answer(calls, call, deadline)
        except ClusterError as error:
            worker.trouble = str(error)


def _ask_facts(calls: Calls, workers: list[Peer], seconds: float) -> None:
    asked = time.time()
    for worker, facts in ask(calls, dict.fromkeys(workers), seconds):
        worker.note_time(facts["time"], asked)
        worker.version, worker.ports = facts["version"], facts["ports"]


def _workers(rows: list[dict[str, Any]]) -> list[Peer]:
    """Each is named by its host, and by as much more as tells it from the others."""
    hosts = Counter(row["host"] for row in rows)
    names = Counter((row["host"], row["name"]) for row in rows)
    workers = []
    for row in rows:
        host, name = row["host"], row["name"]
        own = name if name and names[host, name] == 1 else row["session"]
        told = {key: row[key] for key in ("session", "python", "cloudpickle", "backend", "answers")}
        workers.append(Peer(host if hosts[host] == 1 else f"{host}/{own}", host, **told))
    return sorted(workers, key=lambda worker: worker.label)
