"""Applies what a driver has changed in its copy of `working_dir` to a local folder."""

from __future__ import annotations

import os
import warnings
from pathlib import Path
from typing import Any, cast

from isthmus_bridge.drivers import written

from ..._base.threaded import ThreadedCall
from ...future import Future
from ..owner import AnyView, client_and_options
from .local_folder import LocalFolder


def fetch_files(view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]) -> list[Path]:
    """Bring back the files that a driver has written in its copy of `working_dir`, and return their paths.

    A local file is replaced or removed only if it still has the content that the client has sent. Otherwise
    it stays, the driver's version gets the suffix `.isthmus-1`, and a warning says so. The same holds for a
    symbolic link that was not sent, which is never followed.

    For an actor or interpreter, pass its `actor_id` as `task`. This function runs as a further driver, so
    with several driver workers for one engine it may land on a machine that lacks the files.

    Args:
        view: has the option `drives` of that driver, as `client.options(drives="ray")`.
        task: the driver's future, which this waits for, or the id of its task.
        folder: where the files belong. Usually, this is the client's `working_dir`.

    Raises:
        FileNotFoundError: the driver worker does not have the files, which it keeps for up to a day.
        OSError: a file could not be read there or written here. All others have come back.
    """
    if client_and_options(view)[1].drives is None:
        raise ValueError('fetch_files needs the engine of the driver: pass client.options(drives="ray")')
    if isinstance(task, Future):
        # It waits for the end, and raises nothing if the driver has failed.
        _ = task.output
        task = task.task_id
    if not isinstance(task, str):
        raise TypeError(f"task is the future of a driver or the id of its task, not {task!r}")
    local = LocalFolder(folder)
    local.apply(cast("Any", view).stream(written.of_task, task))
    for problem in local.problems:
        warnings.warn(problem, RuntimeWarning, stacklevel=2)
    local.raise_if_incomplete()
    return local.written


async def fetch_files_async(
    view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]
) -> list[Path]:
    """Like `fetch_files`, without blocking the event loop."""
    return await ThreadedCall(lambda: fetch_files(view, task, folder)).result(stops=True)
