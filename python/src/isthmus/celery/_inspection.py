"""Answers `celery inspect`. A node of Celery is a machine with workers that may get the app's tasks.

The scheduler says which machines are alive, and the guards say what their executors do. Neither needs a
slot, so a busy worker passes its health check. Only what no guard knows is asked with a task.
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

from kombu.utils import json

from .. import Client, NodeInfo, wait
from .._base import limits
from .._services.nodes import session_label
from ._guard import answers_topic, questions_topic
from ._link import Link

COMMANDS: Final = ("ping", "active", "registered", "stats", "active_queues", "conf", "report")


@dataclass
class Machine:
    """What is known of one node."""

    workers: list[NodeInfo] = field(default_factory=list)
    queues: set[str] = field(default_factory=set)
    #: One from each guard.
    reports: list[dict[str, Any]] = field(default_factory=list)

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
        own = {name for name in queues if _serves(node, placed.get(name, {}))}
        if own and node.python and node.backend == "native" and node.state != "silent":
            machine = found.setdefault(node.host, Machine())
            machine.workers.append(node)
            machine.queues |= own
    return found


def _serves(node: NodeInfo, options: dict[str, Any]) -> bool:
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
    if command in ("conf", "report") or (command == "registered" and any(arguments.values())):
        replies = _ask_executors(link, client, asked, command, arguments, timeout)
        return {host: reply for host, reply in replies if reply is not None}
    ask_guards(link, client, asked, command, timeout)
    # A worker loads the app with its first task. One that cannot must fail its health check.
    fresh = {host: one for host, one in asked.items() if not one.reports}
    loaded = dict(_ask_executors(link, client, fresh, "ping", {}, timeout))
    broken = {host for host, reply in loaded.items() if reply is None}
    if fresh:
        ask_guards(link, client, fresh, command, timeout)
    return {
        host: _answer(link, one, command, arguments)
        for host, one in asked.items()
        if one.reports or (host not in broken and command != "registered")
    }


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


def _answer(link: Link, machine: Machine, command: str, arguments: dict[str, Any]) -> Any:
    reports = machine.reports
    if command == "ping":
        return {"ok": "pong"}
    if command == "active":
        return machine.active(is_safe=bool(arguments.get("safe")))
    if command == "registered":
        return sorted({name for one in reports for name in one["registered"]})
    if command == "active_queues":
        known = link.app.amqp.queues
        queues = [known.get(name) or known.new_missing(name) for name in sorted(machine.queues)]
        return [queue.as_dict(recurse=True) for queue in queues]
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
