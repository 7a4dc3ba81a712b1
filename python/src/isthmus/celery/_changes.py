"""What remote control has changed on a machine: limits of tasks, events, and the queues that it consumes.

Celery keeps these in its worker, so they end with it. Here they are counters with a worker's session in their
names, which outlast the worker's executors but mean nothing to the next worker.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Iterable
from typing import Any, Final

from celery.utils.time import rate

from .. import Client, NodeInfo
from . import _limits as limits
from . import _marks

#: The values of a switch. For each change, 0 means that there is none.
OFF: Final = 1
ON: Final = 2
#: A limit is `OFF`, or `ON` plus its millionths. For a rate, these are times 3, plus the index of the unit.
_PARTS: Final = 1_000_000
_UNITS: Final = "smh"


def of_seconds(seconds: float | None) -> int:
    """The value for a time limit. Raises `ValueError`."""
    return _of_number(float(seconds or 0), 1)


def of_rate(limit: str | float | None) -> int:
    """The value for a rate such as "5/m". Raises `ValueError`."""
    count, _, unit = str(limit or 0).partition("/")
    if unit not in ("", *_UNITS):
        raise ValueError(f"the unit of a rate is s, m or h, not {unit!r}")
    return _of_number(float(count), len(_UNITS)) + _UNITS.index(unit) if rate(limit) else OFF


def _of_number(number: float, step: int) -> int:
    if number and not 1 / _PARTS <= number <= limits.CELERY_LIMIT_MAX:
        raise ValueError(f"a limit is between {1 / _PARTS:f} and {limits.CELERY_LIMIT_MAX}, not {number}")
    return ON + round(number * _PARTS) * step if number else OFF


def _limit(attribute: str, value: int) -> str | float | None:
    if value == OFF:
        return None
    if attribute != "rate_limit":
        return (value - ON) / _PARTS
    count, unit = divmod(value - ON, len(_UNITS))
    return f"{count / _PARTS:.15g}/{_UNITS[unit]}"


def write(client: Client, app: str, workers: Iterable[NodeInfo], values: dict[tuple[str, ...], int]) -> None:
    """Executors notice this within `CELERY_EVENTS_POLL_SECONDS`."""
    for worker in workers:
        for subject, value in values.items():
            client.counter(_marks.of_change(app, worker.session, *subject)).set(value)
    client.counter(_marks.of_change(app)).add()


def read(client: Client, app: str, workers: Iterable[NodeInfo], *subject: str) -> int:
    """The value for a machine. A worker that has joined it since the change has none."""
    values = (client.counter(_marks.of_change(app, one.session, *subject)).get() for one in workers)
    return next(filter(None, values), 0)


def count(client: Client, app: str) -> int:
    """How many changes there have been. While there are none, nobody needs to look for one."""
    return client.counter(_marks.of_change(app)).get()


def cancelled(client: Client, app: str, queue: str) -> set[str]:
    """The sessions of the workers that do not consume a queue."""
    nodes = client.nodes() if count(client, app) else []
    return {one.session for one in nodes if read(client, app, [one], "queue", queue) == OFF}


def has_events(client: Client, app: str, workers: Iterable[NodeInfo], *, by_setting: bool) -> bool:
    """Whether a machine sends the events of tasks."""
    switch = read(client, app, workers, "events")
    return switch == ON if switch else by_setting or bool(client.counter(_marks.of_events(app)).get())


class Follower:
    """Keeps an executor up to date with the changes of its machine."""

    def __init__(self, app: Any, name: str) -> None:
        self._app, self._name = app, name
        self._known_until, self._count = 0.0, 0
        self._workers: list[NodeInfo] = []
        self._updated: set[str] = set()
        self.has_events = False

    def update(self, client: Client, tasks: Iterable[Any]) -> None:
        """Set `has_events`, and the limits of these tasks."""
        now = time.monotonic()
        if now >= self._known_until:
            if (changes := count(client, self._name)) != self._count:
                host = socket.gethostname()
                self._workers = [one for one in client.nodes() if one.host == host and one.state != "silent"]
                self._count, self._updated = changes, set()
            by_setting = bool(self._app.conf.worker_send_task_events)
            self.has_events = has_events(client, self._name, self._workers, by_setting=by_setting)
            self._known_until = now + limits.CELERY_EVENTS_POLL_SECONDS
        for task in tasks if self._count else ():
            if task.name not in self._updated:
                self._update_limits(client, task)
                self._updated.add(task.name)

    def _update_limits(self, client: Client, task: Any) -> None:
        # This caches the limits that the task's messages carry. A change must not reach other machines.
        task._get_exec_options()
        for attribute in ("rate_limit", "soft_time_limit", "time_limit"):
            if value := read(client, self._name, self._workers, attribute, task.name):
                setattr(task, attribute, _limit(attribute, value))
