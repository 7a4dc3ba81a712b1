"""Reads the attributes that Swift has named. Any request carries those of all Swift tasks.

Reading one may run code, so it waits for the hold of another task, unless it is used before.
"""

from __future__ import annotations

import functools

from isthmus_bridge.cancellation import TIMED_OUT, TaskCancelled
from isthmus_bridge.executors.objects import holds, running_loop, scopes, table
from isthmus_bridge.executors.objects.table import Lookup, failures, objects, unread

WORDS = 4


def add(names: list[str], words: list[int]) -> None:
    """Take the lookups of a request. Swift may send one again."""
    for index, name in enumerate(names):
        number, owner, block, caller = words[WORDS * index : WORDS * (index + 1)]
        if number not in objects and number not in failures and number not in unread:
            scope = scopes.opened.get(block, scopes.ROOT)
            unread[number] = Lookup(name, owner, scope, caller, functools.partial(_read, number))


def read_admitted() -> None:
    """Read those that need not wait, oldest first."""
    for number, lookup in list(unread.items()):
        if number in unread and holds.admits(lookup.scope, lookup.caller):
            lookup.scope.chain()[0].run(lookup.read)


def _read(number: int) -> None:
    lookup = unread.pop(number)
    table.note_made(number)
    try:
        objects[number] = running_loop.call(table.find, (lookup.owner, [lookup.name]), {}, False)
    except TaskCancelled as stop:
        if stop.reason == TIMED_OUT:
            # Otherwise each later call would try it again.
            failures[number] = TimeoutError(f"reading the attribute {lookup.name} took too long")
        raise
    except BaseException as error:
        failures[number] = error
