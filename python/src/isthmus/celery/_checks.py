"""Names the parts of Celery that do not work without its own broker and workers."""

from __future__ import annotations

import logging
from typing import Any, Final

import celery
from celery import signals
from celery.app.defaults import DEFAULTS

from ._settings import NotSupported

#: A worker is made of internal parts of Celery, so only tested releases are accepted.
_OLDEST, _NEWEST = (5, 4), (5, 7)
_UNUSED_SETTINGS: Final = ("worker_concurrency", "worker_pool", "worker_max_memory_per_child")
_UNSENT_SIGNALS: Final = (
    "worker_ready worker_before_create_process worker_process_shutdown worker_shutting_down worker_shutdown "
    "heartbeat_sent"
)


def check_app(app: object) -> None:
    """What can be checked without the app's settings."""
    if not isinstance(app, celery.Celery):
        raise TypeError(f"app is an instance of celery.Celery, not {app!r}")
    if not _OLDEST <= tuple(celery.VERSION[:2]) <= _NEWEST:
        supported = "{}.{} to {}.{}".format(*_OLDEST, *_NEWEST)
        raise NotSupported(f"isthmus.celery needs Celery {supported}, and this is {celery.__version__}")


def check_settings(app: Any) -> None:
    """Refuse an app whose tasks would mean something else."""
    if str(app.backend_cls or app.conf.result_backend).partition(":")[0] == "rpc":
        raise NotSupported("the result_backend rpc:// needs Celery's broker: use Redis, a database or files")
    if steps := [step for steps in app.steps.values() for step in steps]:
        raise NotSupported(f"the bootsteps {steps} need Celery's worker: use the signal worker_process_init")


def check_task(task: Any) -> None:
    """Refuse a task that takes its messages in its own way."""
    if task.Strategy != celery.Task.Strategy:
        raise NotSupported(f"the task {task.name} has a Strategy of its own, which needs Celery's worker")


def check_queue(queue: str) -> None:
    """Refuse a name that has another meaning."""
    if queue.endswith(".dq2"):
        raise NotSupported(f"worker_direct ({queue}) names a worker of Celery: use a queue with an affinity")
    if queue.endswith(".dead"):
        raise NotSupported(f"Isthmus keeps names like {queue!r} for dead letters: rename the queue")


def warn_of_unused(app: Any) -> None:
    """Name what configures or watches the processes of Celery's worker."""
    unused = [f"the setting {name}" for name in _UNUSED_SETTINGS if app.conf[name] != DEFAULTS[name]]
    unused += [f"the signal {name}" for name in _UNSENT_SIGNALS.split() if getattr(signals, name).receivers]
    if unused:
        logging.getLogger("isthmus").warning("without effect on Isthmus's workers: %s", ", ".join(unused))
