"""Finds and lists the actors of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from .._services.handle import check_name
from ..errors import UnknownActor
from . import limits
from .about import read_about
from .handle import Actor
from .service import request
from .target import Target


@dataclass(frozen=True)
class ActorStatus:
    """The state of an actor, as listed by `Client.actors`."""

    #: A handle of the actor.
    actor: Actor
    #: The name of the actor; None if it has no name.
    name: str | None
    #: The name of the actor's class.
    type: str
    #: "waiting" until the constructor runs, also during a restart; then "running".
    state: Literal["waiting", "running"]
    #: The worker that runs the actor, if any.
    worker: str | None
    #: How often the actor has been restarted.
    restarts: int
    #: How many more restarts are allowed; None means no limit.
    restarts_left: int | None
    #: How many calls may run at once.
    concurrency: int
    #: The number of calls that have not started.
    waiting_calls: int
    #: The number of calls that are running.
    running_calls: int
    #: The number of calls that have ended.
    ended_calls: int


def find(client: Any, name: str, changes: Mapping[str, Any]) -> Target | None:
    """The living actor with this name or id."""
    row = request(client, "find", name).result()
    return (
        None
        if row is None
        else Target(row["id"], read_about(row["about"]), client, {}, None).with_options(changes)
    )


def named(client: Any, name: str, changes: Mapping[str, Any]) -> Actor:
    """See `Client.get_actor`."""
    check_name("an actor", name)
    target = find(client, name, changes)
    if target is not None:
        return Actor(target)
    names = sorted(repr(status.name) for status in listed(client) if status.name)
    known = ", ".join(names[: limits.NAMES_SHOWN_MAX]) or "none"
    if len(names) > limits.NAMES_SHOWN_MAX:
        known += f" and {len(names) - limits.NAMES_SHOWN_MAX} more (`client.actors()`)"
    raise UnknownActor(
        f"no actor is named {name!r}. It may have been killed. It also ends with its client unless it has "
        f"detached=True, and with its worker or the cluster unless it has restarts. Named actors: {known}"
    )


def listed(client: Any) -> list[ActorStatus]:
    """See `Client.actors`."""
    rows = request(client, "list").result()
    rows.sort(key=lambda row: (row["name"], len(row["id"]), row["id"]))
    return [_status(client, row) for row in rows]


def _status(client: Any, row: dict[str, Any]) -> ActorStatus:
    left = row["restarts_left"]
    return ActorStatus(
        actor=Actor(Target(row["id"], read_about(row["about"]), client, {}, None)),
        name=row["name"] or None,
        restarts_left=None if left >= limits.RESTARTS_UNLIMITED else left,
        ended_calls=row["calls"],
        **{
            key: row[key]
            for key in (
                "type",
                "state",
                "worker",
                "restarts",
                "concurrency",
                "waiting_calls",
                "running_calls",
            )
        },
    )
