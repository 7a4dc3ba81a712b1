"""Revocations and passed time limits, as counters of the scheduler: they are as durable as the messages."""

from __future__ import annotations

import time
from collections.abc import Mapping
from hashlib import blake2b
from signal import Signals
from typing import Any, Final

from .. import Client
from .._services import limits as service_limits
from . import _limits as limits

#: The time until which anything is revoked. While nothing is, tasks need not ask for their own marks.
_UNTIL: Final = "celery/revoked"
#: The value of a revocation is its end times this, plus the signal that terminates the task.
_SIGNALS: Final = 128
#: Workers run on Linux, and the numbers of other systems differ. The first of these has the number 1.
_LINUX_SIGNALS: Final = (
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM",
    "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF",
    "WINCH", "IO", "PWR", "SYS",
)  # fmt: skip
_SIGNAL_NUMBERS: Final = {
    **{name: number for number, name in enumerate(_LINUX_SIGNALS, 1)},
    "IOT": 6,
    "CLD": 17,
    "POLL": 29,
    "RTMIN": 34,
    "RTMAX": 64,
}
#: Begins the names from which `inspect revoked` reads the ids.
LISTED: Final = "celery/id/"


def _name(kind: str, *parts: object) -> str:
    return f"celery/{kind}/{blake2b(repr(parts).encode(), digest_size=16).hexdigest()}"


def of_id(task_id: object) -> str:
    """The mark that revokes a task."""
    return _name("revoked", str(task_id))


def listed(task_id: object) -> str:
    """A further mark of a revoked task. Unlike `of_id`, it shows the id, or as much as fits."""
    return f"{LISTED}{task_id}".encode()[: service_limits.SERVICE_NAME_BYTES_MAX].decode(errors="ignore")


def of_stamps(stamps: Mapping[str, Any]) -> list[str]:
    """The marks that revoke the tasks with any of these stamps."""
    return [
        _name("revoked", header, value)
        for header, values in stamps.items()
        for value in (values if isinstance(values, (list, tuple, set)) else [values])
        if value is not None
    ]


def of_time_limit(task_id: object) -> str:
    """The mark of a task that was killed at its time limit."""
    return _name("overdue", str(task_id))


def of_events(app: str) -> str:
    """The mark of an app for which a monitor has enabled the events of tasks."""
    return _name("events", app)


def of_change(app: str, *subject: str) -> str:
    """The mark of something that remote control has changed; see `_changes`."""
    return _name("changed", app, *subject)


def signal_number(signal: str | int) -> int:
    """The number that a signal has on the workers. As in Celery, a plain number is meant for them already."""
    name = signal.name if isinstance(signal, Signals) else signal
    number = _SIGNAL_NUMBERS.get(name.removeprefix("SIG")) if isinstance(name, str) else name
    if number is None or number not in _SIGNAL_NUMBERS.values():
        raise ValueError(f"there is no signal {signal!r}")
    return number


def revoke(client: Client, marks: list[str], signal: int) -> None:
    """When this returns, no task with one of these marks starts. Running ones get `signal`, unless 0."""
    until = int(time.time()) + limits.CELERY_REVOKED_SECONDS
    counters = [client.counter(mark) for mark in marks]
    client.enqueue(forget, counters, until, delay=limits.CELERY_REVOKED_SECONDS, keep=0, backend="native")
    had_none = client.counter(_UNTIL).set(until) < time.time()
    for counter in counters:
        counter.set(until * _SIGNALS + (signal or counter.get() % _SIGNALS))
    if had_none:
        time.sleep(limits.CELERY_UNREVOKED_SECONDS)


def forget(counters: list[Any], until: int) -> None:
    """Remove the revocations that were not renewed. Stored jobs name this function."""
    for counter in counters:
        if counter.get() // _SIGNALS <= until:
            counter.set(0)


class Revocations:
    """Reads what `revoke` writes."""

    _until = _none_until = 0.0

    def signal(self, client: Client, marks: list[str]) -> int | None:
        """The `signal` with which one of the marks is revoked, or None."""
        now = time.monotonic()
        if now < self._none_until:
            return None
        if time.time() > self._until:
            self._until = client.counter(_UNTIL).get()
        if time.time() > self._until:
            self._none_until = now + limits.CELERY_UNREVOKED_SECONDS
            return None
        values = [client.counter(mark).get() for mark in marks]
        return max((value % _SIGNALS for value in values if value), default=None)
