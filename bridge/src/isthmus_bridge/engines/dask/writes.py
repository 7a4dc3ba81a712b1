"""Runs the functions of Dask that count on sharing a lock or a target with the other tasks."""

from __future__ import annotations

import contextlib
from contextvars import ContextVar
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Literal

from isthmus_bridge.base import client_features
from isthmus_bridge.engines.dask.driver import targets
from isthmus_bridge.engines.dask.whole_graphs import WARNINGS_TOPIC
from isthmus_bridge.runtime import engine_calls, guests

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["Exclusion", "call", "lock_of_dask", "store"]

Exclusion = Literal["isthmus", "dask", "order"]
"""What keeps writers apart: a lock of one of the two schedulers, or dependencies in their graph."""

_is_task_of_dask: Final = ContextVar("isthmus_task_of_dask", default=False)


def lock_of_dask(name: str) -> Any:
    """The lock of Dask's scheduler if this thread writes for a graph that it runs, or else None."""
    return import_module("distributed").Lock(name) if _is_task_of_dask.get() else None


def call(how: Exclusion, lock: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call the function under `lock`, which is a name, a lock of Isthmus, or None."""
    token = _is_task_of_dask.set(how == "dask" and _is_on_dask())
    try:
        with _named(how, lock) if isinstance(lock, str) else lock or contextlib.nullcontext():
            return function(*args, **kwargs)
    finally:
        _is_task_of_dask.reset(token)


def store(how: Exclusion, lock: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Like `call`, for a chunk of `dask.array.store`. Refuses a target of which each task has a copy."""
    if isinstance(lock, str) and targets.is_mapped(args[1]):
        # The parts of a mapped file can be written at the same time.
        lock = None
    return call(how, lock, targets.store_warning, _warn, function, *args, **kwargs)


def _warn(text: str) -> None:
    if _is_task_of_dask.get():
        # This task has no outcome of its own. The call for its graph passes the warning on.
        worker = import_module("distributed").get_worker()
        worker.log_event(WARNINGS_TOPIC, [repr(worker.get_current_task()), text])
    else:
        guests.send_warning(text)


def _is_on_dask() -> bool:
    """If Dask is away, a whole graph runs in one thread of another backend."""
    try:
        import_module("distributed").get_worker()
    except (ImportError, ValueError):
        return False
    return True


@contextlib.contextmanager
def _named(how: Exclusion, name: str) -> Iterator[None]:
    with contextlib.ExitStack() as held:
        if how == "isthmus":
            try:
                engine_calls.require_native("a lock of the cluster")
                held.enter_context(client_features.load().writers_lock(name))
            except Exception as error:
                raise RuntimeError(
                    f"this task cannot take the lock that keeps Dask's writers apart: {error}. Pass "
                    "lock=False if the parts may be written at the same time"
                ) from error
        elif (lock := lock_of_dask(name)) is not None:
            held.enter_context(lock)
        yield
