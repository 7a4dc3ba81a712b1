"""Warns once for each new actor that cannot start because other actors have its resources."""

from __future__ import annotations

import logging
import threading
import time
import weakref
from concurrent.futures import CancelledError
from contextlib import suppress
from typing import Any, Final

from .._session.threads.engine import Engine
from .._tasks.owner import engine_of
from ..errors import ClusterError
from ..future import Future
from . import limits
from .service import request

_log: Final = logging.getLogger("isthmus")
_watchers: Final[weakref.WeakKeyDictionary[Engine, _Watcher]] = weakref.WeakKeyDictionary()


def watch(client: Any, host: Future[Any]) -> None:
    """Look after the actor that this task is, until it starts."""
    engine = engine_of(client)
    if engine not in _watchers:
        engine.when_closed(_watchers.setdefault(engine, _Watcher()).closed.set)
    _watchers[engine].add(client, host)


class _Watcher:
    """Has a thread while actors of its client have not started. It keeps neither of them alive."""

    def __init__(self) -> None:
        self.closed = threading.Event()
        self._lock = threading.Lock()
        #: For each actor, when to ask about it, and the pause before that.
        self._due: weakref.WeakKeyDictionary[Future[Any], tuple[float, float]] = weakref.WeakKeyDictionary()
        self._has_thread = False

    def add(self, client: Any, host: Future[Any]) -> None:
        with self._lock:
            self._due[host] = time.monotonic() + limits.HELD_UP_SECONDS, limits.HELD_UP_SECONDS
            if not self._has_thread:
                arguments = (weakref.ref(client),)
                threading.Thread(target=self._run, args=arguments, name="isthmus-actors", daemon=True).start()
                self._has_thread = True

    def _run(self, client: weakref.ref[Any]) -> None:
        while not self.closed.wait(limits.HELD_UP_SECONDS / 10) and self._look(client()):
            pass

    def _look(self, client: Any) -> bool:
        with self._lock:
            waiting = list(self._due.items())
            self._has_thread = bool(waiting) and client is not None
            if not self._has_thread:
                return False
        for host, (due, pause) in waiting:
            is_due = time.monotonic() >= due
            is_over = host.running() or host.done() or (is_due and _warns(client, host))
            with self._lock:
                if is_over:
                    del self._due[host]
                elif is_due:
                    longer = min(2 * pause, limits.HELD_UP_SECONDS_MAX)
                    self._due[host] = time.monotonic() + longer, longer
        return True


def _warns(client: Any, host: Future[Any]) -> bool:
    # The program hears of a closed or lost session through its calls.
    with suppress(ClusterError, RuntimeError, CancelledError):
        row = request(client, "find", host.task_id).result()
        if row is not None and row.get("held_up"):
            _log.warning("the actor %s (%s) %s", row["id"], row["type"], row["held_up"])
            return True
    return False
