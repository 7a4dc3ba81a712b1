"""Calls the pool of a Swift program from a task, so that its methods can be jobs and steps.

Stored jobs name `method_of_pool` in their source text.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import Any, Final, Literal

from .._actors.about import read_about
from .._actors.handle import ActorMethod
from .._actors.service import request
from .._actors.target import Target
from ..errors import UnknownActor
from .current_client import get_client

#: A server that is deployed again has no pool for a moment.
_WAIT_SECONDS_MAX: Final = 60.0
_POLL_SECONDS: Final = 0.2


def method_of_pool(
    pool: str, method: str, inputs: Literal["plain", "singles", "lists"]
) -> Callable[..., Any]:
    """A function that calls the method. A batched one gets "singles" or "lists" of one element."""

    def call(*args: Any, **kwargs: Any) -> Any:
        if inputs == "singles":
            args = tuple([value] for value in args)
            kwargs = {name: [value] for name, value in kwargs.items()}
        future = ActorMethod(_least_busy(pool, method), method)(*args, **kwargs)
        try:
            result = future.result()
        finally:
            future.cancel()
        if inputs != "plain" and len(result) != 1:
            raise ValueError(f"{method} is batched, but has returned {len(result)} results for one input")
        return result if inputs == "plain" else result[0]

    return call


def _least_busy(pool: str, method: str) -> Target:
    client = get_client()
    deadline = time.monotonic() + _WAIT_SECONDS_MAX
    while not (rows := members(pool, request(client, "list").result())):
        if time.monotonic() >= deadline:
            raise UnknownActor(
                f"the pool whose method {method} is called has had no actors for {_WAIT_SECONDS_MAX:.0f} s. "
                "Start the program that makes it, with the same constructor call, and retry"
            )
        time.sleep(_POLL_SECONDS)
    row = min(rows, key=lambda row: (row["state"] != "running", row["waiting_calls"] + row["running_calls"]))
    return Target(row["id"], read_about(row["about"]), client, {}, None)


def members(pool: str, rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The actors of the latest generation in which all have answered a call, or else of the earliest one."""
    generations: dict[int, list[dict[str, Any]]] = {}
    sizes: dict[int, int] = {}
    for row in rows:
        member = json.loads(row["about"]).get("pool")
        if member and member["id"] == pool:
            generation = member["generation"]
            generations.setdefault(generation, []).append(row)
            sizes[generation] = min(member["size"], sizes.get(generation, member["size"]))
    ready = [key for key, some in generations.items() if sum(row["calls"] > 0 for row in some) >= sizes[key]]
    return generations[max(ready, default=min(generations))] if generations else []
