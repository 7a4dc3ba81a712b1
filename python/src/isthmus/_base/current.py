"""The current client, which is used where no client is named; see `isthmus.get_client`."""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from ..errors import ClusterError

#: The clients entered in this context (thread or asyncio task) and not yet left, innermost last.
_entered: ContextVar[tuple[Any, ...]] = ContextVar("isthmus_clients", default=())
#: The same for the whole process, because a thread that is started inside a `with` has an empty context.
_anywhere: list[weakref.ref[Any]] = []
#: The clients that can be current without a `with`, as in a notebook. Some may have been closed.
_offered: list[weakref.ref[Any]] = []

#: The client used by the tasks of this process, created when a task first asks for it.
task_clients: list[Any] = []

#: Functions that return the client of the running task, or None outside a task. Higher layers add them here.
client_of_task: list[Callable[[], Any]] = []


def offer(client: Any) -> None:
    """Let `client` be the current one whenever it is the only open one."""
    _offered.append(weakref.ref(client, _offered.remove))


def withdraw(client: Any) -> None:
    """Undo `offer`, for a client that a library has started for itself."""
    for reference in _offered.copy():
        if reference() is client:
            _offered.remove(reference)


def enter(client: Any) -> None:
    """Make `client` the current one."""
    _entered.set((*_entered.get(), client))
    _anywhere.append(weakref.ref(client))


def leave(client: Any) -> None:
    """Undo `enter`."""
    _entered.set(tuple(entered for entered in _entered.get() if entered is not client))
    _anywhere[:] = [reference for reference in _anywhere if reference() not in {None, client}]


def current() -> Any:
    """See `isthmus.get_client`."""
    for client in reversed(_entered.get()):
        return client
    for reference in reversed(_anywhere):
        client_or_none = reference()
        if client_or_none is not None:
            return client_or_none
    for make in client_of_task:
        client = make()
        if client is not None:
            return client
    return _only_open()


def open_clients() -> list[Any]:
    """The clients that could be current without a `with`."""
    clients = (reference() for reference in _offered.copy())
    return [one for one in clients if one is not None and one.is_open and one not in task_clients]


def _only_open() -> Any:
    found = open_clients()
    if len(found) == 1:
        return found[0]
    if found:
        raise ClusterError(
            f"no client is current, because {len(found)} are open: close the others, do this inside "
            "`with isthmus.Client():`, or call the method of a client"
        )
    if "ISTHMUS_EXECUTOR_LIFE" in os.environ:
        raise ClusterError(
            "no client is current, because this code runs on a worker but outside a task: in a child process "
            "of one (as with n_jobs or num_workers), in an initializer, or in a thread whose task has ended. "
            "Do this in the task or its threads, or open isthmus.Client(os.environ['ISTHMUS_SCHEDULER']) here"
        )
    raise ClusterError(
        "no client is current: do this inside `with isthmus.Client():`, or after `client = isthmus.Client()`"
    )
