"""Decides which results of calls are awaited, and warns of one that is dropped without having run.

A coroutine, and the future of `asyncio.gather` or `shield`, is awaited. If it is also a context manager, as
in aiohttp, it is entered, and Swift can continue with `with`. An asyncio task or future runs in the
background until `awaited()` asks for its result. Nothing happens to any other awaitable until `awaited()` or
`with`.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Coroutine
from types import MethodType
from typing import Any

from isthmus_bridge.base.exceptions import type_name
from isthmus_bridge.executors.objects import table
from isthmus_bridge.executors.objects.awaiting import Await

unopened: dict[int, int] = {}
"""The ids of the awaitables that Swift has neither awaited nor entered, by their entries."""


def is_awaited_at_once(value: Any, function: Any) -> bool:
    """Tasks, futures, queries and connections can be awaited too, but also have other uses."""
    asyncio = sys.modules.get("asyncio")
    return isinstance(value, Coroutine) or bool(
        asyncio and (function is asyncio.gather or function is asyncio.shield)
    )


def await_result(value: Any, number: int) -> Await:
    """Await the result of a call."""
    if hasattr(type(value), "__aenter__"):
        # Such a coroutine, as of aiohttp or aiosqlite, serves for `await` and for `async with`, and can only
        # run once. Both forms begin alike, and `with` may still follow.
        table.entered[number] = value
        return Await(value.__aenter__())
    return Await(value)


def watch(value: Any, number: int) -> None:
    """Warn if Swift drops this result unused."""
    # What can be cancelled runs by itself, and Python warns of a coroutine.
    if not hasattr(type(value), "cancel") and not hasattr(type(value), "cr_code"):
        table.unused[number], unopened[number] = False, id(value)
        table.when_freed[number] = _warn


def explain(error: BaseException, function: Any) -> None:
    """A method may have failed because its object, such as a connection, had to be awaited first."""
    owner = function.__self__ if type(function) is MethodType else None
    if id(owner) in unopened.values() and hasattr(error, "add_note"):
        error.add_note(
            f"If Python awaits a {type_name(owner)} before its use, call awaited() on it in Swift."
        )


def note_opened(value: Any) -> None:
    """Swift awaits or enters this object."""
    for number in [number for number, identity in unopened.items() if identity == id(value)]:
        del unopened[number]


def _warn(number: int) -> None:
    unopened.pop(number, None)
    # Others may await one that they still have. The references are those of the table and of the argument.
    if number in table.unused and number in table.objects and sys.getrefcount(table.objects[number]) <= 2:
        text = (
            f"a {type_name(table.objects[number])} was never awaited: call awaited() on the result in Swift"
        )
        warnings.warn_explicit(text, RuntimeWarning, "<Swift>", 0)
