"""The beat schedule as schedules of the cluster.

An entry's `expires` counts from the moment at which its tick sends the task, and an entry with `expires`
skips ticks while an earlier tick waits for a slot.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from celery import beat, schedules, signals
from celery.backends.base import DisabledBackend

from ._link import Link, link_of
from ._settings import NotSupported, placement, queue_name

#: The fields of a `crontab` in the order of cron, with the number of their values.
_FIELDS: Final = {"minute": 60, "hour": 24, "day_of_month": 31, "month_of_year": 12, "day_of_week": 7}


def define(link: Link, tick: Callable[..., None], *, is_enabled: bool) -> list[str]:
    """See `isthmus.celery.beat`."""
    app = link.app
    entries = _entries(app) if is_enabled else {}
    timings = {name: _timing(name, entry.schedule) for name, entry in entries.items()}
    client, before, names = link.client(), _defined(link), []
    link.served(client, app.conf.task_default_queue)
    for name, entry in entries.items():
        call = {field: getattr(entry, field) for field in ("name", "task", "args", "kwargs", "options")}
        options = placement(link.settings, app.conf.task_default_queue)
        if isinstance(timings[name], str):
            options["timezone"] = app.conf.timezone or "UTC"
        # `expires` counts from the sending, which waits for a worker too. So such ticks must not pile up.
        if entry.options.get("expires"):
            options["overlap"] = "skip"
        names.append(queue_name(link.settings, name))
        client.schedule(names[-1], timings[name], tick, link.settings, call, name=names[-1], **options)
    for name in before.difference(names):
        client.unschedule(name)
    return names


def _defined(link: Link) -> set[str]:
    found = link.ask(lambda client: client.schedules())
    return {one.name for one in found if one.name.startswith(queue_name(link.settings, ""))}


def _entries(app: Any) -> dict[str, Any]:
    # Modules of tasks may add entries.
    app.loader.import_default_modules()
    app.finalize()
    if not str(app.conf.beat_scheduler).startswith("celery.beat"):
        raise NotSupported(f"the beat_scheduler {app.conf.beat_scheduler} needs `celery beat`: run that")
    if app.conf.beat_cron_starting_deadline is not None:
        raise NotSupported("beat_cron_starting_deadline needs `celery beat`: run that")
    scheduler = beat.Scheduler(app, lazy=True)
    scheduler.merge_inplace(app.conf.beat_schedule)
    if not isinstance(app.backend, DisabledBackend):
        scheduler.install_default_entries(scheduler.schedule)
    return dict(scheduler.schedule)


def _timing(name: str, schedule: Any) -> str | float:
    conf = schedule.app.conf
    if type(schedule) not in (schedules.schedule, schedules.crontab):
        what = f"a schedule of the class {type(schedule).__name__}"
    elif schedule.nowfun or getattr(schedule, "relative", False):
        what = "nowfun" if schedule.nowfun else "relative=True"
    elif type(schedule) is schedules.schedule:
        return float(schedule.seconds)
    elif not conf.timezone and not conf.enable_utc:
        what = "local time without a timezone"
    else:
        fields = [
            "*" if len(values := getattr(schedule, field)) == count else ",".join(map(str, sorted(values)))
            for field, count in _FIELDS.items()
        ]
        if "*" in (fields[2], fields[4]):
            return " ".join(fields)
        # Celery wants both to match, and cron either.
        what = "both day_of_month and day_of_week"
    raise NotSupported(f"the beat entry {name!r} has {what}, which needs `celery beat`: run that")


def send(app: Any, entry: dict[str, Any]) -> None:
    """Send a task as `celery beat` does."""
    beat.Scheduler(app, lazy=True).apply_async(beat.ScheduleEntry(**entry, app=app), advance=False)


def guard_against_two() -> None:
    """Keep `celery beat` from starting while the cluster sends the same tasks."""
    signals.beat_init.connect(_beat_started)


def _beat_started(sender: Any, **_: object) -> None:
    link = link_of(sender.app)
    if link and _defined(link):
        # Celery would only log an `Exception`.
        raise SystemExit(
            "the cluster runs this beat schedule: call isthmus.celery.beat(app, enabled=False) first"
        )
