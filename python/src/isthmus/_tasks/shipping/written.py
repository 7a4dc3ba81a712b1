"""Applies what a driver or a task has changed in its copy of `working_dir` to a local folder."""

from __future__ import annotations

import os
import warnings
from pathlib import Path
from typing import Any, cast

from isthmus_bridge.drivers import written

from ..._base.threaded import ThreadedCall
from ..._values.requirements import session_label
from ...future import Future
from ..owner import AnyView, client_and_options
from .local_folder import LocalFolder


def fetch_files(view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]) -> list[Path]:
    """Bring back the files that a task has written in its copy of `working_dir`, and return their paths.

    A driver has a copy of its own. Other tasks share that of their client, so the result has the files of
    all its tasks on that machine.

    A driver's file replaces or removes a local one only if that still has the content that the client has
    sent, and that of another task never does. The local file then stays, the new version gets the suffix
    `.isthmus-1`, and a warning says so. A symbolic link that was not sent is never followed.

    For an actor or interpreter, pass its `actor_id` as `task`. This function runs as a further task. For an
    id or a driver, it may land on a machine that lacks the files, unless `view` has an `affinity`.

    Args:
        view: a client. For a driver, it has the same option `drives`, as `client.options(drives="ray")`.
        task: the task's future, which this waits for, or its id.
        folder: where the files belong. Usually, this is the client's `working_dir`.

    Raises:
        FileNotFoundError: the worker does not have the files, which it keeps for up to a day.
        OSError: a file could not be read there or written here. All others have come back.
    """
    client, options = client_and_options(view)
    source = cast("Any", view)
    if isinstance(task, Future):
        # It waits for the end, and raises nothing if the task has failed.
        _ = task.output
        worker = task.outcome.worker if task.outcome and options.drives is None else None
        if worker and any(node.session == worker for node in cast("Any", client).nodes()):
            source = source.options(affinity={session_label(worker): "yes"})
        task = task.task_id
    if not isinstance(task, str):
        raise TypeError(f"task is the future or the id of a task, not {task!r}")
    local = LocalFolder(folder)
    local.apply(source.stream(written.of_tasks if options.drives is None else written.of_task, task))
    for problem in local.problems:
        warnings.warn(problem, RuntimeWarning, stacklevel=2)
    local.raise_if_incomplete()
    return local.written


async def fetch_files_async(
    view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]
) -> list[Path]:
    """Like `fetch_files`, without blocking the event loop."""
    return await ThreadedCall(lambda: fetch_files(view, task, folder)).result(stops=True)
