"""Runs a Celery application with the queues and workers of Isthmus; see docs/guides/celery.md.

Celery is imported on first use, so that a worker without it can give its messages back.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping, Sequence
from typing import Any

from . import _entry
from ._settings import NotSupported, Settings, checked_queues

__all__ = ["NotSupported", "beat", "install"]


def install(
    app: Any,
    address: str | Sequence[str],
    *,
    keys: str | os.PathLike[str] | None = None,
    import_name: str | None = None,
    queues: Mapping[str, Mapping[str, Any]] | None = None,
    confirm: bool = True,
    loglevel: int | str = "WARNING",
    logfile: str | os.PathLike[str] | None = None,
) -> None:
    """Let the cluster at `address` take the place of the broker and the workers of the Celery `app`.

    This neither connects nor reads the app's settings. The first task that is sent does both.

    A task's `priority` is at most 255, and a task does not overtake prefetched messages. The name of a queue
    must not end with `.dead`. Tasks of another app fail with `NotRegistered`: send them through a second
    `Celery()` with that app's `import_name`.

    Args:
        keys: for TCP, the file `client.key`. Default: the variable `ISTHMUS_CLIENT_KEY`.
        import_name: how workers import the app, as "module:variable". Default: the module that created it.
        queues: for names of Celery's queues, where and how many of their tasks run: `concurrency`,
            `resources`, `affinity`, `anti_affinity`, `spread` and `priority`, as for `Queue.serve`.
        confirm: whether sending waits until the scheduler has the message. If not, the end of the program
            waits, and a program that is killed may lose its last tasks.
        loglevel: like `--loglevel` of `celery worker`.
        logfile: like `--logfile` of `celery worker`.
    """
    from . import _checks

    _checks.check_app(app)
    parts = [address] if isinstance(address, str) or not isinstance(address, Sequence) else address
    if not parts or not all(isinstance(one, str) and one.startswith(("ipc://", "tcp://")) for one in parts):
        raise ValueError(
            f'address is that of a scheduler, like "tcp://head:7077" or client.address, not {address!r}'
        )
    if import_name is not None:
        module, _, variable = str(import_name).partition(":")
        if not all(name.isidentifier() for name in [*module.split("."), variable]):
            raise ValueError(f'import_name has the form "shop.celery:app", not {import_name!r}')
    level = logging.getLevelName(loglevel.upper()) if isinstance(loglevel, str) else loglevel
    if not isinstance(level, int):
        raise ValueError(f'loglevel is a level of logging, like "INFO", not {loglevel!r}')
    settings = Settings(
        app=import_name or "",
        queues=checked_queues(queues or {}),
        loglevel=level,
        logfile=None if logfile is None else os.fspath(logfile),
    )
    key_file = None if keys is None else os.path.abspath(os.path.expanduser(keys))
    link = _entry.attach(app, ",".join(parts), key_file, settings)
    link.confirms = confirm


def beat(app: Any, *, enabled: bool = True) -> list[str]:
    """Let the cluster send the tasks of the app's `beat_schedule`, in place of a process `celery beat`.

    It replaces what an earlier call has defined, and `enabled=False` removes that. Returns the names of the
    cluster's schedules. Raises `NotSupported`, and changes nothing, if an entry needs `celery beat`.
    """
    from . import _beat, _link

    link = _link.link_of(app)
    if link is None:
        raise ValueError("call isthmus.celery.install(app, address) first")
    return _beat.define(link, _entry.tick, is_enabled=enabled)
