"""Loads the app of the backend in a driver, and notes the tasks that the driver sends."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.drivers import current, limits

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["clean_up", "environment", "install", "shares_packages"]

_APP: Final = "ISTHMUS_CELERY_APP"
_APP_FOLDER: Final = "ISTHMUS_CELERY_FOLDER"


def environment(app: str) -> dict[str, str]:
    """The variables of a driver worker, for the app that this process has imported as `module:name`."""
    return {_APP: app, _APP_FOLDER: os.getcwd()}


def _load() -> Any:
    from celery.app.utils import find_app

    # Last, so that code which the client has brought comes first.
    sys.path.append(os.environ[_APP_FOLDER])
    return find_app(os.environ[_APP])


def install() -> None:
    """See `current.adapter`."""
    from celery.signals import before_task_publish

    app = _load()
    app.set_default()
    app.set_current()
    # A signature that only names its task takes the queue and the serializer from the registered task.
    app.loader.import_default_modules()
    before_task_publish.connect(_note)


def _note(headers: dict[str, Any], body: Any, **_: Any) -> None:
    # In version 1 of Celery's protocol, the body is one map.
    later = body if isinstance(body, dict) else body[2]
    following = [later.get(name) for name in ("chain", "chord", "callbacks")]
    current.note(headers.get("id") or later["id"], *_ids(following))


def _ids(part: Any) -> Iterator[str]:
    """Those of the steps in a part of a canvas, which Celery's workers will send."""
    if isinstance(part, (list, tuple)):
        for one in part:
            yield from _ids(one)
    elif isinstance(part, dict):
        if part.get("subtask_type") in {"chain", "group", "chord"}:
            yield from _ids([part["kwargs"].get(name) for name in ("tasks", "header", "body")])
        elif found := part.get("options", {}).get("task_id"):
            yield found


def shares_packages() -> bool:
    """The workers of Celery have their own Python."""
    return False


def clean_up(_name: str, notes: list[str]) -> None:
    """Revoke the tasks that have not ended. Revoking the others would replace their stored errors."""
    app, ids = _load(), list(dict.fromkeys(reversed(notes)))
    backend = app.backend
    # The latest come first: the end of a running task would let a waiting one start.
    for start in range(0, len(ids), limits.REVOKED_AT_ONCE):
        some = ids[start : start + limits.REVOKED_AT_ONCE]
        stored = backend.client.mget([backend.get_key_for_task(one) for one in some])
        unfinished = [
            one
            for one, data in zip(some, stored, strict=True)
            if data is None or backend.decode(data)["status"] not in backend.READY_STATES
        ]
        if unfinished:
            app.control.revoke(unfinished, terminate=True, signal="SIGTERM")
