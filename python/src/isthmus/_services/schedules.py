"""Schedules of the scheduler."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Final
from zoneinfo import ZoneInfo

from .._base.threaded import awaitable
from .._owner import Owner
from .._protocol import service_records as records
from ..errors import ServiceError
from . import jobs
from .call import Call
from .handle import Handle, calls_of, microseconds
from .steps import ask, run

_SERVICE: Final = "schedules"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=timezone.utc)


@dataclass(frozen=True)
class ScheduleStatus:
    """The state of a schedule at one moment."""

    name: str
    #: Either the cron expression, or the interval in seconds.
    cron: str | None
    every: float | None
    timezone: str
    missed: str
    overlap: str
    #: The name of its function.
    function: str
    #: The times of the next and the last tick, in UTC.
    next: datetime
    last: datetime | None
    #: Its tasks that have not ended, all its tasks, those that have failed, and ticks without a task.
    running: int
    runs: int
    failures: int
    skipped: int
    last_task: str | None
    last_error: str | None


def _time(since_epoch: int) -> datetime:
    return _EPOCH + timedelta(microseconds=since_epoch)


def _zone_name(zone: object) -> str:
    # The scheduler has its own rules for the zones, so only a name can be sent.
    name = "UTC" if zone is timezone.utc else zone.key if isinstance(zone, ZoneInfo) else zone
    if not isinstance(name, str):
        raise TypeError(f'timezone is a name like "Europe/Berlin", or a ZoneInfo with a key, not {zone!r}')
    return name


def _status(told: dict[str, Any]) -> ScheduleStatus:
    same = "name cron timezone missed overlap function running runs failures skipped last_task last_error"
    return ScheduleStatus(
        **{name: told[name] for name in same.split()},
        every=None if told["every_us"] is None else told["every_us"] / 1e6,
        next=_time(told["next"]),
        last=None if told["last"] is None else _time(told["last"]),
    )


class Schedule(Handle):
    """A schedule, from `Client.schedule`. It goes on without this object and its client."""

    _service = _SERVICE

    @property
    def next(self) -> datetime:
        """The time of the next tick, in UTC. This asks the scheduler."""
        return self.status().next

    def status(self) -> ScheduleStatus:
        """Its definition and its runs. Raises `ServiceError` if it was removed."""
        for told in self._ask("list"):
            return _status(told)
        raise ServiceError(f"there is no schedule {self.name!r}: it was removed", "invalid")

    def remove(self) -> bool:
        """Make no more tasks. Returns whether the schedule existed."""
        return bool(self._ask("remove"))

    status_async = awaitable(status)
    remove_async = awaitable(remove)

    def _define(
        self,
        when: str | float | timedelta,
        function: Callable[..., Any],
        call: tuple[tuple[Any, ...], dict[str, Any]],
        rules: dict[str, object],
        task_options: dict[str, Any],
    ) -> None:
        rules = {**rules, "timezone": _zone_name(rules["timezone"])}
        for name, rule in rules.items():
            if not isinstance(rule, str):
                raise TypeError(f"{name} is a string, not {rule!r}")
        if isinstance(when, str):
            rules = {**rules, "cron": when}
        elif isinstance(when, (int, float, timedelta)):
            if rules["timezone"] != "UTC":
                raise ValueError("timezone is for a cron expression: an interval is the same everywhere")
            rules = {**rules, "timezone": None, "every_us": microseconds("the interval", when)}
        else:
            raise TypeError(f"when is a cron expression, a number of seconds or a timedelta, not {when!r}")
        job, payloads = jobs.describe(self._calls().engine, "schedule", function, task_options, call)
        jobs.warn_of_initializer(self._owner(), "schedule", job)
        self._ask("put", payloads, **job, **rules)


def define(
    client: Owner,
    name: str,
    when: str | float | timedelta,
    function: Callable[..., Any],
    call: tuple[tuple[Any, ...], dict[str, Any]],
    rules: dict[str, object],
    task_options: dict[str, Any],
) -> Schedule:
    """See `Client.schedule`."""
    schedule = Schedule(client, name)
    schedule._define(when, function, call, rules, task_options)
    return schedule


def listed(client: Owner) -> list[ScheduleStatus]:
    """See `Client.schedules`."""
    calls = calls_of(client, _SERVICE)
    call: Call[Any] = Call(calls, records.call_body(_SERVICE, "list", ""))
    run(ask(calls, call))
    return [_status(told) for told in call.result()]
