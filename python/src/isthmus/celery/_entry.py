"""The functions that the cluster calls. Served queues, jobs and schedules store their names and arguments."""

from __future__ import annotations

import logging
import math
import os
import socket
import time
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.runtime import shown

from .. import ClusterError, current
from . import _limits as limits
from ._letters import PRIORITY_MAX, Letter
from ._settings import Settings, queue_name

if TYPE_CHECKING:
    from ._link import Link
    from ._worker import Worker

#: An executor has one entry in one of these two.
_workers: Final[dict[str, Worker]] = {}
#: When and why an app could not be loaded.
_failures: Final[dict[str, tuple[float, str]]] = {}


def attach(app: Any, address: str, keys: str | None, settings: Settings, *, is_worker: bool = False) -> Link:
    """Put a link to the cluster in the place of the app's broker."""
    from . import _beat, _control, _link, _transport

    link = _link.Link(
        app, address, keys, settings, _link.Calls(run, recover, probe, release, inspect), is_worker=is_worker
    )
    _transport.replace_broker(link)
    _control.replace_control(link)
    _beat.guard_against_two()
    return link


def _attach_in_worker(settings: Settings, app: Any) -> Link:
    # What a task sends stays in the cluster that runs it, whatever address its module names.
    return attach(app, os.environ["ISTHMUS_SCHEDULER"], None, settings, is_worker=True)


def _worker(settings: Settings) -> Worker:
    name = settings["app"]
    if name in _workers:
        return _workers[name]
    # Signals, shared tasks and Django's settings belong to the process, and so does a half-done set-up.
    if _workers or _failures:
        when, why = _failures.get(name, (-math.inf, ""))
        if time.monotonic() < when + limits.CELERY_RELOAD_SECONDS:
            raise ClusterError(why)
        from isthmus_bridge.executors.state import move_to_new_process

        move_to_new_process(f"the Celery app {name} needs a process that has loaded no app")
    shown.ask()
    try:
        from ._worker import Worker

        _workers[name] = Worker(settings, partial(_attach_in_worker, settings))
    except (Exception, SystemExit) as error:
        why = f"a worker on {socket.gethostname()} cannot load the Celery app {name}: {error!r}"
        _failures[name] = time.monotonic(), why
        raise ClusterError(why) from error
    return _workers[name]


def run(settings: Settings, queue: str, data: bytes) -> None:
    """Run the task of a message. The cluster never starts this twice, but calls `recover`."""
    letter = Letter.decode(data)
    try:
        worker = _worker(settings)
    except ClusterError:
        # With Celery, such a worker would not start, and the message would wait for a better one.
        logging.getLogger("isthmus").exception("the message goes back to its queue")
        again = current().queue(queue_name(settings, queue))
        again.put(data, limits.CELERY_RELOAD_SECONDS, letter.priority)
        return
    worker.run(queue, letter)


def recover(settings: Settings, queue: str, data: bytes) -> None:
    """Do for a dead letter what Celery's main process does when it loses a child."""
    _worker(settings).recover(queue, Letter.decode(data))


def release(settings: Settings, queue: str, data: bytes) -> None:
    """Put a message whose turn has come at the front of its queue."""
    _worker(settings).link.put(queue, Letter.decode(data)._replace(has_turn=True, priority=PRIORITY_MAX + 1))


def probe(settings: Settings) -> None:
    """Raise the reason why this worker cannot run the app's tasks."""
    _worker(settings).link.client()


def inspect(settings: Settings, command: str, arguments: dict[str, Any]) -> Any:
    """Answer a command of `celery inspect` that needs only the app."""
    probe(settings)
    return _worker(settings).inspect(command, arguments)


def tick(settings: Settings, entry: dict[str, Any]) -> None:
    """Send the task of an entry of the beat schedule."""
    from . import _beat

    worker = _worker(settings)
    worker.enter()
    _beat.send(worker.app, entry)
