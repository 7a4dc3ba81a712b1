"""`app.control`: inspection, revocations, limits, events and queues. Each machine replies as a node.

The effects of commands:

- `revoke`, `terminate`, `revoke_by_stamped_headers`: it applies to the whole cluster. A destination that
  leaves a machine out raises `NotSupported`.
- `rate_limit`, `time_limit`: the machine uses the new limit for tasks that start afterwards. As in Celery, a
  time limit in the message takes precedence.
- `cancel_consumer`, `add_consumer`: the machine stops or resumes taking the queue's messages. Prefetched ones
  still run. Bindings come only from `task_queues`.
- `enable_events`, `disable_events`: it overrides `worker_send_task_events`. Without a destination, as Flower
  sends it, `enable_events` also applies to later workers.
- `pool_restart`: with `worker_pool_restarts`, it replaces all executors of the cluster, like `isthmus
  restart-executors`.
- `revoke` immediately stores `REVOKED` for a task in the state `PENDING` or `RETRY`. Without
  `task_track_started`, that includes a running task, whose result later overwrites the state.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from celery import states
from celery.app import control
from celery.backends.base import DisabledBackend
from celery.utils.functional import maybe_list
from kombu.matcher import match

from .. import Client
from . import _changes, _checks, _events, _inspection, _marks
from . import _limits as limits
from ._inspection import Machine
from ._link import Link, link_of
from ._settings import NotSupported

#: Names of earlier releases of Celery, which its workers still know.
_ALIASES: Final = {
    **{f"dump_{name}": name for name in ("conf", "reserved", "active", "revoked")},
    "dump_schedule": "scheduled",
    "dump_tasks": "registered",
}
_REFUSED: Final = {
    **dict.fromkeys(("pool_grow", "pool_shrink"), "start or drain a worker, or change its --slots"),
    "autoscale": "start the scheduler with --autoscale",
    "shutdown": "these workers may run other tasks too, so stop them with `isthmus drain`",
    "election": "use a lock of Isthmus",
    "hello": "the scheduler keeps the revocations, and `inspect revoked` lists them",
}
#: These cannot leave a machine out.
_FOR_THE_CLUSTER: Final = ("revoke", "terminate", "revoke_by_stamped_headers", "pool_restart")
#: Stands for the machines while there are none, since these commands have their effect all the same.
_CLUSTER: Final = "isthmus"

Replies = dict[str, Any]
"""By host."""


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
        command = _ALIASES.get(command, command)
        if command in _REFUSED:
            raise NotSupported(
                f"the remote control command {command!r} needs Celery's workers: {_REFUSED[command]}"
            )
        if command == "heartbeat" and options.get("channel"):
            # A monitor asks for this at its start, and `_events` begins with one anyway.
            return [] if options.get("reply") else None
        extra = {name: value for name, value in options.items() if name not in _OF_BROADCAST}
        given = {**(arguments or {}), **extra}
        replies = link.ask(lambda client: _run(link, client, command, given, destination, options))
        if not options.get("reply"):
            return None
        for reply in replies if options.get("callback") else ():
            options["callback"](reply)
        return replies


#: The keywords of `broadcast` that are no arguments of the command.
_OF_BROADCAST: Final = (
    "connection",
    "reply",
    "timeout",
    "limit",
    "callback",
    "channel",
    "pattern",
    "matcher",
)


def _name_of(destinations: list[str] | None, options: dict[str, Any], host: str) -> str | None:
    """The name under which a machine is asked, if it is. Existing health checks use Celery's default."""
    pattern = options.get("pattern")
    for name in (f"isthmus@{host}", f"celery@{host}"):
        if name in (destinations or [name]) and (not pattern or match(name, pattern, options.get("matcher"))):
            return name
    return None


@dataclass
class _Order:
    """A command on its way to some machines."""

    link: Link
    client: Client
    machines: dict[str, Machine]
    arguments: dict[str, Any]
    timeout: float
    #: Whether it names no destination, and so is also for machines that join later.
    is_for_all: bool
    has_reply: bool

    @property
    def app(self) -> str:
        return self.link.settings["app"]

    def reply(self, value: Any) -> Replies:
        return dict.fromkeys(self.machines, value)

    def change(self, host: str, values: dict[tuple[str, ...], int]) -> None:
        _changes.write(self.client, self.app, self.machines[host].workers, values)


def _run(
    link: Link,
    client: Client,
    command: str,
    arguments: dict[str, Any],
    destination: Any,
    options: dict[str, Any],
) -> list[dict[str, Any]]:
    is_for_all, has_reply = not destination and not options.get("pattern"), bool(options.get("reply"))
    is_blind = command in _FOR_THE_CLUSTER and is_for_all and not has_reply
    found = {} if is_blind else _inspection.machines(link, client)
    names = {host: name for host in found if (name := _name_of(maybe_list(destination), options, host))}
    if command in _FOR_THE_CLUSTER and not is_for_all and (not names or len(names) < len(found)):
        raise NotSupported(f"{command} applies to the whole cluster: name no destination, or all machines")
    asked = {host: found[host] for host in names}
    if not asked and is_for_all and command in (*_FOR_THE_CLUSTER, "enable_events", "disable_events"):
        asked, names = {_CLUSTER: Machine()}, {_CLUSTER: _CLUSTER}
    timeout = options.get("timeout") or limits.CELERY_ANSWER_SECONDS
    order = _Order(link, client, asked, arguments, timeout, is_for_all, has_reply)
    try:
        if command in _COMMANDS:
            replies = _COMMANDS[command](order)
        else:
            replies = _inspection.answers(link, client, asked, command, arguments, timeout)
    except (LookupError, TypeError, ValueError) as error:
        # Celery's worker replies so to wrong arguments. Without a reply, only its log would tell.
        if not has_reply:
            raise
        replies = order.reply({"error": repr(error)})
    return [{names[host]: reply} for host, reply in replies.items()][: options.get("limit") or None]


def _mark_revoked(order: _Order, marks: list[str]) -> None:
    """If a reply is to name the terminated tasks, this first notes in the machines what they run."""
    signal = 0
    if order.arguments.get("terminate"):
        signal = _marks.signal_number(order.arguments.get("signal") or "TERM")
        if order.has_reply:
            _inspection.ask_guards(order.link, order.client, order.machines, "active", order.timeout)
    _marks.revoke(order.client, marks, signal)


def _revoke(order: _Order) -> Replies:
    ids, backend = list(maybe_list(order.arguments["task_id"]) or []), order.link.app.backend
    _mark_revoked(order, [*map(_marks.of_id, ids), *map(_marks.listed, ids)])
    # The message may not be due for days, and `get` should not wait for that.
    for task_id in [] if isinstance(backend, DisabledBackend) else ids:
        if backend.get_state(task_id) in (states.PENDING, states.RETRY):
            backend.mark_as_revoked(task_id, reason="revoked")
    if not order.arguments.get("terminate"):
        return order.reply({"ok": f"tasks {set(ids)} flagged as revoked"})
    replies = {}
    for host, machine in order.machines.items():
        hit = [one["id"] for one in machine.active(is_safe=True) if one["id"] in ids]
        replies[host] = {"ok": f"terminate: {', '.join(hit) or 'tasks unknown'}"}
    return replies


def _terminate(order: _Order) -> Replies:
    order.arguments["terminate"] = True
    return _revoke(order)


def _revoke_stamped(order: _Order) -> Replies:
    headers = order.arguments["headers"]
    # The command line passes its words.
    if isinstance(headers, (list, tuple)):
        if not all("=" in word for word in headers):
            raise ValueError(f"headers have the form NAME=VALUE, not {headers!r}")
        headers = dict(word.split("=", 1) for word in headers)
    _mark_revoked(order, _marks.of_stamps(headers))
    if not order.arguments.get("terminate"):
        return order.reply({"ok": f"headers {headers} flagged as revoked, but not terminated"})
    replies = {}
    for host, machine in order.machines.items():
        running, hit = {mark for one in machine.reports for mark in one.get("marks", ())}, defaultdict(set)
        for header, values in headers.items():
            for value in maybe_list(values) or ():
                if running.intersection(_marks.of_stamps({header: value})):
                    hit[header].add(value)
        replies[host] = {"ok": f"headers {hit} revoked" if hit else f"headers {headers} were not terminated"}
    return replies


def _set_limits(order: _Order, values: dict[str, int], success: str) -> Replies:
    name, replies = order.arguments["task_name"], {}
    known = _inspection.answers(order.link, order.client, order.machines, "registered", {}, order.timeout)
    for host in order.machines:
        # A machine that is too busy to load the app cannot tell.
        if host in known and name not in (one.partition(" [")[0] for one in known[host]):
            replies[host] = {"error": "unknown task"}
        else:
            order.change(host, {(attribute, name): value for attribute, value in values.items()})
            replies[host] = {"ok": success}
    time.sleep(limits.CELERY_EVENTS_POLL_SECONDS)
    return replies


def _rate_limit(order: _Order) -> Replies:
    limit = order.arguments["rate_limit"]
    try:
        value = _changes.of_rate(limit)
    except ValueError as error:
        if not order.has_reply:
            raise
        return order.reply({"error": f"Invalid rate limit string: {error!r}"})
    success = "new rate limit set successfully" if limit else "rate limit disabled successfully"
    return _set_limits(order, {"rate_limit": value}, success)


def _time_limit(order: _Order) -> Replies:
    soft, hard = (_changes.of_seconds(order.arguments.get(one)) for one in ("soft", "hard"))
    return _set_limits(order, {"soft_time_limit": soft, "time_limit": hard}, "time limits set successfully")


def _switch_events(order: _Order, *, is_on: bool) -> Replies:
    client, by_setting = order.client, bool(order.link.app.conf.worker_send_task_events)

    def differing() -> list[str]:
        return [
            host
            for host, one in order.machines.items()
            if _changes.has_events(client, order.app, one.workers, by_setting=by_setting) != is_on
        ]

    changed = differing()
    if order.is_for_all:
        client.counter(_marks.of_events(order.app)).set(int(is_on))
    if changed:
        for host in differing():
            order.change(host, {("events",): _changes.ON if is_on else _changes.OFF})
        time.sleep(limits.CELERY_EVENTS_POLL_SECONDS)
    state = "enabled" if is_on else "disabled"
    return {
        host: {"ok": f"task events {state}" if host in changed else f"task events already {state}"}
        for host in order.machines
    }


def _heartbeat(order: _Order) -> Replies:
    _inspection.ask_guards(order.link, order.client, order.machines, "stats", order.timeout)
    topic = order.client.topic(order.link.app.conf.event_exchange)
    for host, machine in order.machines.items():
        topic.publish(_events.of_machine("worker-heartbeat", host, machine)).result()
    return order.reply(None)


def _switch_queue(order: _Order, queue: str, value: int) -> None:
    _checks.check_queue(queue)
    sessions = {one.session for machine in order.machines.values() for one in machine.workers}
    before = _changes.cancelled(order.client, order.app, queue)
    # This comes first: if the scheduler refuses it, no sender may repeat it.
    order.link.serve(order.client, queue, before | sessions if value == _changes.OFF else before - sessions)
    for host in order.machines:
        order.change(host, {("queue", queue): value})


def _cancel_consumer(order: _Order) -> Replies:
    queue = order.arguments["queue"]
    _switch_queue(order, queue, _changes.OFF)
    return order.reply({"ok": f"no longer consuming from {queue}"})


def _add_consumer(order: _Order) -> Replies:
    queue, known = order.arguments["queue"], order.link.app.amqp.queues
    declared = known.get(queue) or known.new_missing(queue)
    for name, value in {"exchange": declared.exchange.name, "routing_key": declared.routing_key}.items():
        if order.arguments.get(name) not in (None, value):
            raise NotSupported(f"add_consumer cannot change the {name} of {queue!r}: put it in task_queues")
    _switch_queue(order, queue, _changes.ON)
    return {
        host: {"ok": f"add consumer {queue}"}
        if any(_inspection.serves(order.link, node, queue) for node in machine.workers)
        else {"error": f"this machine lacks the labels or resources that install() names for {queue!r}"}
        for host, machine in order.machines.items()
    }


def _restart_pool(order: _Order) -> Replies:
    if not order.link.app.conf.worker_pool_restarts:
        raise ValueError("Pool restarts not enabled")
    order.client.restart_all_executors()
    return order.reply({"ok": "reload started"})


_COMMANDS: Final[dict[str, Callable[[_Order], Replies]]] = {
    "revoke": _revoke,
    "terminate": _terminate,
    "revoke_by_stamped_headers": _revoke_stamped,
    "rate_limit": _rate_limit,
    "time_limit": _time_limit,
    "enable_events": lambda order: _switch_events(order, is_on=True),
    "disable_events": lambda order: _switch_events(order, is_on=False),
    "heartbeat": _heartbeat,
    "cancel_consumer": _cancel_consumer,
    "add_consumer": _add_consumer,
    "pool_restart": _restart_pool,
}
