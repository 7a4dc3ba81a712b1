"""What a served queue tells the workers about its app. It is stored, so new keys have to be optional."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, TypedDict

from ..errors import IsthmusError
from ..options import TaskOptions

#: The other options of tasks would compete with Celery's retries and time limits.
_QUEUE_OPTIONS: Final = ("concurrency", "resources", "affinity", "anti_affinity", "spread", "priority")


class NotSupported(IsthmusError, NotImplementedError):
    """The app uses a part of Celery that needs its own broker or workers. The message names it."""


class Settings(TypedDict):
    """The arguments of `install` that concern workers."""

    app: str
    queues: dict[str, dict[str, Any]]
    loglevel: int
    logfile: str | None


def queue_name(settings: Settings, queue: str) -> str:
    """The cluster's name for a queue of the app. Most apps call theirs "celery"."""
    return f"celery/{settings['app']}/{queue}"


def placement(settings: Settings, queue: str) -> dict[str, Any]:
    """Options for short tasks that need the app: they go where the tasks of `queue` go, and before them."""
    options = settings["queues"].get(queue, {})
    labels: dict[str, Any] = {one: options[one] for one in ("affinity", "anti_affinity") if one in options}
    return {**labels, "backend": "native", "priority": 10}


def checked_queues(queues: Mapping[str, Mapping[str, Any]]) -> dict[str, dict[str, Any]]:
    """A copy of the argument of `install`. Raises `TypeError` and `ValueError`."""
    if not isinstance(queues, Mapping) or not all(isinstance(one, Mapping) for one in queues.values()):
        raise TypeError(f'queues has the form {{"mail": {{"concurrency": 4}}}}, not {queues!r}')
    for queue, options in queues.items():
        for name in options:
            if name not in _QUEUE_OPTIONS:
                raise TypeError(f"the queue {queue!r} takes {', '.join(_QUEUE_OPTIONS)}, but not {name!r}")
        of_tasks = dict(options)
        most = of_tasks.pop("concurrency", 1)
        if type(most) is not int or most < 1:
            raise ValueError(f"the concurrency of the queue {queue!r} is at least 1, not {most!r}")
        TaskOptions().changed(of_tasks, "install")
    return {queue: dict(options) for queue, options in queues.items()}
