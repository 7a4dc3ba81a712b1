"""`app.control`: revocations, inspection and events. What would change a worker of Celery is refused."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from signal import Signals
from typing import Any, Final

from celery import platforms, states
from celery.app import control
from celery.backends.base import DisabledBackend
from celery.utils.functional import maybe_list
from kombu.matcher import match

from .. import Client
from .._base import limits
from . import _inspection, _marks
from ._link import Link, link_of
from ._settings import NotSupported

_FOR_THE_CLUSTER: Final = ("revoke", "revoke_by_stamped_headers", "enable_events", "disable_events")


def replace_control(link: Link) -> None:
    """Name the class, since an instance would read the app's settings."""
    link.app.control_cls = f"{__name__}:Control"
    vars(link.app).pop("control", None)


class Control(control.Control):  # type: ignore[misc]
    """Pickled apps name this class."""

    def broadcast(self, command: str, arguments: Any = None, destination: Any = None, **options: Any) -> Any:
        """Every command ends here, also those of `inspect`."""
        link = link_of(self.app)
        if link is None:
            raise NotSupported("this is a copy of an app: call isthmus.celery.install for it too")
        if command in _inspection.COMMANDS:
            wanted = partial(_name_of, maybe_list(destination), options)
            replies = link.ask(partial(_inspect, link, wanted, command, arguments or {}, options))
        elif command == "heartbeat":
            # A monitor asks for this at its start, and `_events` begins with one anyway.
            replies = []
        elif command not in _FOR_THE_CLUSTER:
            raise NotSupported(
                f"the remote control command {command!r} needs Celery's workers: use `isthmus nodes`, "
                "`isthmus tasks`, `isthmus queues` or the dashboard"
            )
        elif destination or options.get("pattern"):
            raise NotSupported(f"{command} applies to the whole cluster, so it takes no destination")
        elif command.endswith("_events"):
            replies = [{"isthmus": {"ok": _switch_events(link, is_on=command == "enable_events")}}]
        else:
            replies = [{"isthmus": {"ok": _revoke(link, {**(arguments or {}), **options})}}]
        if not options.get("reply"):
            return None
        for reply in replies if options.get("callback") else ():
            options["callback"](reply)
        return replies


def _name_of(destinations: list[str] | None, options: dict[str, Any], host: str) -> str | None:
    """The name under which a machine is asked, if it is. Existing health checks use Celery's default."""
    pattern = options.get("pattern")
    for name in (f"isthmus@{host}", f"celery@{host}"):
        if name in (destinations or [name]) and (not pattern or match(name, pattern, options.get("matcher"))):
            return name
    return None


def _inspect(
    link: Link,
    name_of: Callable[[str], str | None],
    command: str,
    arguments: dict[str, Any],
    options: dict[str, Any],
    client: Client,
) -> list[dict[Any, Any]]:
    asked = {host: one for host, one in _inspection.machines(link, client).items() if name_of(host)}
    timeout = options.get("timeout") or limits.CELERY_ANSWER_SECONDS
    answers = _inspection.answers(link, client, asked, command, arguments, timeout)
    return [{name_of(host): answer} for host, answer in answers.items()][: options.get("limit") or None]


def _switch_events(link: Link, *, is_on: bool) -> str:
    if link.app.conf.worker_send_task_events:
        if not is_on:
            raise NotSupported("disable_events only undoes enable_events: turn worker_send_task_events off")
        return "task events already enabled"
    state = "enabled" if is_on else "disabled"
    if (
        link.ask(lambda client: client.counter(_marks.of_events(link.settings["app"])).set(int(is_on)))
        == is_on
    ):
        return f"task events already {state}"
    time.sleep(limits.CELERY_EVENTS_POLL_SECONDS)
    return f"task events {state}"


def _revoke(link: Link, arguments: dict[str, Any]) -> str:
    signal = platforms.signals.signum(arguments.get("signal") or "TERM") if arguments.get("terminate") else 0
    ids, stamps = list(maybe_list(arguments.get("task_id")) or []), arguments.get("headers") or {}
    marks = [*map(_marks.of_id, ids), *_marks.of_stamps(stamps)]
    link.ask(lambda client: _marks.revoke(client, marks, int(signal and Signals(signal))))
    backend = link.app.backend
    # The message may not be due for days, and `get` should not wait for that.
    for task_id in [] if isinstance(backend, DisabledBackend) else ids:
        if backend.get_state(task_id) in (states.PENDING, states.RETRY):
            backend.mark_as_revoked(task_id, reason="revoked")
    what = f"headers {stamps}" if stamps else f"tasks {ids}"
    return f"{what} flagged as revoked" + ("" if signal else ", but not terminated")
