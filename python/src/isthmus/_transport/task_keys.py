"""The key that a worker lends to its tasks; see "The access of tasks" in docs/internals/wire-protocol.md."""

from __future__ import annotations

import os
from pathlib import Path

from .._base import limits
from ..errors import ClusterError
from .keys import Keys, read_keys


def access_of_task() -> tuple[Keys | None, dict[str, str | int]]:
    """For a client that was given no key: the one that a worker has provided, and fields for the hello."""
    worker, _, executor = os.environ.get("ISTHMUS_EXECUTOR_LIFE", "").partition(".")
    if not executor:
        return None, {}
    own_path, path = os.environ.get("ISTHMUS_CLIENT_KEY"), os.environ.get("ISTHMUS_TASK_KEY")
    own = read_keys(own_path) if own_path else None
    if not path:
        return own, {}
    try:
        worker_pass, public, secret, scheduler, *_ = Path(path).read_bytes().split()
    except (OSError, ValueError):
        if own is not None:
            return own, {}
        raise ClusterError(
            f"the key for tasks cannot be read at {path}: the worker has ended, or this process has another "
            "user or container. Give it a client.key"
        ) from None
    fields: dict[str, str | int] = {"pass": worker_pass.decode(), "executor": int(executor)}
    # The worker reports the end of an executor, so a task that keeps the GIL need not look dead.
    if os.getppid() == int(worker):
        fields["lease_ms"] = int(limits.LEASE_SECONDS_MAX * 1_000)
    return own or Keys("client", public, secret, scheduler), fields
