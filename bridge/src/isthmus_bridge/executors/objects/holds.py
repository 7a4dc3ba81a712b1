"""Lets one Swift task have the interpreter to itself. The requests of other tasks are put off meanwhile.

All calls run in one thread, so a library that tells its callers apart by their thread takes all Swift tasks
for one. Another task's call would join an open transaction, see its settings, or wait for ever for its lock.

A *hold* is a synchronous `with` block, a closure that Python waits for, or a `Lock`, `RLock` or `Condition`
of `threading` that Swift has taken with `acquire()`. Holds nest, and only the innermost decides. That of a
block or closure admits the Swift tasks inside it. That of a lock admits the task that has taken it, the
blocks of that task, and the `release()` of any task.

The managers in `EAGER` change their settings when they are made. Such a manager counts as a lock until its
`with` begins or its handle is dropped.
"""

from __future__ import annotations

import threading
from typing import Any

from isthmus_bridge.executors.objects import awaiting, table
from isthmus_bridge.executors.objects.running_loop import package_of
from isthmus_bridge.executors.objects.scopes import ClosureScope, Scope
from isthmus_bridge.executors.objects.table import Hold, holds

_LOCK = type(threading.Lock())
_RLOCK = type(threading.RLock())
TAKING = ("acquire", "__enter__")
EAGER = {
    "set_grad_enabled": "torch",
    "parallel_config": "joblib",
    "parallel_backend": "joblib",
    "set": "dask",
}
"""The package of each class, by its name."""


def begin(scope: Scope | None = None, lock: Any = None, caller: int = 0) -> Hold:
    """Begin the hold of a scope, or of a lock and the Swift task that has taken it."""
    hold = Hold(scope, lock, caller, pauses_loop=awaiting.has_work())
    index = len(holds)
    # Another thread may have begun a closure during this call, which cannot end before that closure.
    while index and type(scope) is not ClosureScope and _is_closure_of_other_thread(holds[index - 1]):
        index -= 1
    holds.insert(index, hold)
    return hold


def _is_closure_of_other_thread(hold: Hold) -> bool:
    return type(hold.scope) is ClosureScope and hold.thread != threading.get_ident()


def end(hold: Hold | None) -> None:
    """Let others in again, if the hold has not ended yet."""
    if hold is None or hold not in holds:
        return
    if index := holds.index(hold):
        holds[index - 1].entries |= hold.entries
    table.released.extend(table.spared)
    table.spared.clear()
    holds.remove(hold)


def admits(scope: Scope, caller: int) -> bool:
    """Whether this Swift task may run code in this scope now."""
    if not holds:
        return True
    hold, chain = holds[-1], scope.chain()
    if hold.scope is not None:
        return hold.scope in chain
    return hold.caller == caller or any(block.caller == hold.caller for block in chain)


def note_taken(lock: Any, caller: int) -> None:
    """A Swift task has called one of the methods `TAKING` of an object, with success."""
    if type(lock) in (_LOCK, _RLOCK) and all(hold.lock is not lock for hold in holds):
        begin(lock=lock, caller=caller)


def note_result(value: Any, number: int, caller: int) -> None:
    """A call has returned an object whose class has a name in `EAGER`, and which is kept as this entry."""
    if EAGER[type(value).__name__] == package_of(type(value)):
        begin(lock=value, caller=caller)
        table.note_made(number)
        table.when_freed[number] = lambda _: end_of(value)


def end_of(lock: Any) -> None:
    """End the hold of a lock or an eager manager, if it has one."""
    for hold in holds[:]:
        if hold.lock is lock:
            table.Client.has_unlocked = True
            end(hold)


def end_unlocked() -> None:
    """End the holds whose locks are free. Any code may have released them, also in another thread."""
    for hold in holds[:]:
        if type(hold.lock) in (_LOCK, _RLOCK) and _is_unlocked(hold):
            end_of(hold.lock)


def _is_unlocked(hold: Hold) -> bool:
    if type(hold.lock) is _LOCK:
        return not hold.lock.locked()
    return hold.thread == threading.get_ident() and not hold.lock._is_owned()
