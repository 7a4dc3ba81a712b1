"""Answers `celery inspect`. A node of Celery is a machine with workers that may get the app's tasks.

The scheduler says which machines are alive, and the guards say what their executors do. Neither needs a
slot, so a busy worker passes its health check. Only what no guard knows is asked with a task.

The answers that differ from those of Celery:

- `active`: as in Celery. Arguments are shown as text if the message exceeds 16 KiB or they are not JSON
  values.
- `stats`: `pid`, `pool`, `broker`, `total` and `uptime`. The last two cover only current executors, so they
  drop when an executor is replaced.
- `active_queues`: the queues that fit the machine: those in use, and those of the caller's `task_queues`,
  `queues=` and a dict in `task_routes`.
- `scheduled`: each task with a countdown, at the first machine that could run it. It looks at the next 1,000
  messages or 4 MiB of each queue, and logs a warning if it has missed some.
- `revoked`: the revoked ids of the whole cluster, up to 10,000, with a warning if there are more.
"""

from __future__ import annotations

import itertools
import logging
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final
from uuid import uuid4

from celery.utils.functional import maybe_list
from kombu.utils import json

from .. import Client, NodeInfo, wait
from .._services.nodes import session_label
from . import _changes, _listings
from . import _limits as limits
from ._guard import answers_topic, questions_topic
from ._link import Link

#: The other commands, also the app's own, need an executor.
_WITHOUT_SLOT: Final = (
    "ping", "active", "registered", "stats", "active_queues", "reserved", "scheduled", "revoked", "query_task"
)  # fmt: skip


@dataclass
class Machine:
    """What is known of one node."""

    workers: list[NodeInfo] = field(default_factory=list)
    queues: set[str] = field(default_factory=set)
    #: One from each guard.
    reports: list[dict[str, Any]] = field(default_factory=list)
    #: Its entries of `inspect scheduled`, if the command needs them.
    scheduled: list[dict[str, Any]] = field(default_factory=list)

    def total(self) -> Counter[str]:
        """How many tasks of each name its executors have begun."""
        return sum((Counter(one["total"]) for one in self.reports), Counter())

    def active(self, *, is_safe: bool) -> list[dict[str, Any]]:
        """Its running tasks."""
        running = [json.loads(one["active"]) for one in self.reports if one["active"]]
        return [about if is_safe else about | arguments for about, arguments in running]


def machines(link: Link, client: Client) -> dict[str, Machine]:
    """By their host names, and without reports."""
    conf, placed = link.app.conf, link.settings["queues"]
    routes = conf.task_routes.values() if isinstance(conf.task_routes, dict) else ()
    routed = [route.get("queue") if isinstance(route, dict) else route for route in routes]
    queues = {*link.app.amqp.queues, *placed, *(one for one in routed if isinstance(one, str))}
    found: dict[str, Machine] = {}
    for node in client.nodes():
        own = {name for name in queues if serves(link, node, name)}
        if own and node.python and node.backend == "native" and node.state != "silent":
            machine = found.setdefault(node.host, Machine())
            machine.workers.append(node)
            machine.queues |= own
    return found


def serves(link: Link, node: NodeInfo, queue: str) -> bool:
    """Whether a worker has what `install` asks for the tasks of this queue."""
    options = link.settings["queues"].get(queue, {})
    return node.capacity(options.get("resources"), options.get("affinity"), options.get("anti_affinity")) > 0


def ask_guards(link: Link, client: Client, asked: dict[str, Machine], command: str, timeout: float) -> None:
    """Fill in the reports. The timeout only passes if a guard is stuck or has just died."""
    question = {"command": command, "id": uuid4().hex}
    with client.topic(answers_topic(question["id"])).subscribe(timeout=timeout) as reports:
        topics = [client.topic(questions_topic(link.settings["app"], host)) for host in asked]
        sent = [topic.publish(question) for topic in topics]
        for report in itertools.islice(reports, sum(one.result() for one in sent)):
            asked[report["host"]].reports.append(report)


def answers(
    link: Link,
    client: Client,
    asked: dict[str, Machine],
    command: str,
    arguments: dict[str, Any],
    timeout: float,
) -> dict[str, Any]:
    """The answer of each host that has one."""
    if command not in _WITHOUT_SLOT or (command == "registered" and any(arguments.values())):
        replies = _ask_executors(link, client, asked, command, arguments, timeout)
        return {host: reply for host, reply in replies if reply is not None}
    ask_guards(link, client, asked, command, timeout)
    # A worker loads the app with its first task. One that cannot must fail its health check.
    fresh = {host: one for host, one in asked.items() if not one.reports}
    loaded = dict(_ask_executors(link, client, fresh, "ping", {}, timeout))
    broken = {host for host, reply in loaded.items() if reply is None}
    if fresh:
        ask_guards(link, client, fresh, command, timeout)
    scheduled = _scheduled(link, client) if command in ("scheduled", "query_task") else {}
    found = {}
    for host, one in asked.items():
        if one.reports or (host not in broken and command != "registered"):
            one.scheduled = scheduled.get(host, [])
            found[host] = _answer(link, client, one, command, arguments)
    if command == "registered" and _changes.count(client, link.settings["app"]):
        # A guard knows only the rate limits that its executor began with.
        found |= {host: one for host, one in _ask_executors(link, client, asked, command, {}, timeout) if one}
    return found


def _scheduled(link: Link, client: Client) -> dict[str, list[dict[str, Any]]]:
    """They wait in the scheduler. Each is listed once, at the first machine that could run it."""
    found: dict[str, list[dict[str, Any]]] = {}
    ordered = sorted(machines(link, client).items())
    for queue, entries in _listings.scheduled(link, client).items():
        fitting = [host for host, one in ordered if any(serves(link, node, queue) for node in one.workers)]
        for host in (fitting or [host for host, _ in ordered])[:1]:
            for entry in entries:
                entry["request"]["hostname"] = f"isthmus@{host}"
            found.setdefault(host, []).extend(entries)
    return found


def _ask_executors(
    link: Link,
    client: Client,
    asked: dict[str, Machine],
    command: str,
    arguments: dict[str, Any],
    timeout: float,
) -> Iterator[tuple[str, Any]]:
    """A host that fails has the reply None, and one without a free slot is left out."""
    start, calls = time.monotonic(), []
    for host, machine in asked.items():
        if usable := [one for one in machine.workers if one.state == "connected"]:
            node = max(usable, key=lambda one: one.slots - one.running)
            there = client.options(
                backend="native", priority=10, affinity={session_label(node.session): "yes"}
            )
            patience = timeout + (limits.CELERY_PROBE_SECONDS if node.running < node.slots else 0)
            calls.append(
                (host, there.submit(link.calls.inspect, link.settings, command, arguments), patience)
            )
    for host, future, patience in calls:
        wait([future], timeout=max(0, start + patience - time.monotonic()))
        if future.cancel() or not wait([future], timeout=limits.CELERY_PROBE_SECONDS).done:
            continue
        if error := future.exception():
            logging.getLogger("isthmus").error("isthmus@%s does not answer: %s", host, error)
        yield host, None if error else future.result()


def _answer(link: Link, client: Client, machine: Machine, command: str, arguments: dict[str, Any]) -> Any:
    reports = machine.reports
    if command == "ping":
        return {"ok": "pong"}
    if command == "active":
        return machine.active(is_safe=bool(arguments.get("safe")))
    if command == "registered":
        return sorted({name for one in reports for name in one["registered"]})
    if command == "active_queues":
        return _active_queues(link, client, machine)
    if command == "query_task":
        tasks = {one["request"]["id"]: ["scheduled", one["request"]] for one in machine.scheduled}
        tasks |= {one["id"]: ["active", one] for one in machine.active(is_safe=False)}
        return {one: tasks[one] for one in maybe_list(arguments.get("ids")) or () if one in tasks}
    if command == "revoked":
        return _listings.revoked(client)
    # No machine reserves a task: until it starts, it may go to any.
    return {"reserved": [], "scheduled": machine.scheduled, "stats": _stats(link, machine)}[command]


def _active_queues(link: Link, client: Client, machine: Machine) -> list[dict[str, Any]]:
    used = [name for name, row in _listings.queues(link, client).items() if row["served_by"]]
    fitting = {name for name in used if any(serves(link, node, name) for node in machine.workers)}
    app, known = link.settings["app"], link.app.amqp.queues
    return [
        (known.get(name) or known.new_missing(name)).as_dict(recurse=True)
        for name in sorted(machine.queues | fitting)
        if any(_changes.read(client, app, [one], "queue", name) != _changes.OFF for one in machine.workers)
    ]


def _stats(link: Link, machine: Machine) -> dict[str, Any]:
    reports = machine.reports
    return {
        "total": dict(machine.total()),
        "pid": min((one["worker"] for one in reports), default=None),
        "uptime": max((one["uptime"] for one in reports), default=0),
        "pool": {
            "implementation": "isthmus",
            "max-concurrency": sum(one.slots for one in machine.workers),
            "processes": sorted(one["pid"] for one in reports),
            "max-tasks-per-child": link.app.conf.worker_max_tasks_per_child or "N/A",
            "timeouts": [link.app.conf.task_soft_time_limit or 0, link.app.conf.task_time_limit or 0],
        },
        "broker": {"transport": "isthmus", "hostname": link.address},
        "rusage": "N/A",
    }
