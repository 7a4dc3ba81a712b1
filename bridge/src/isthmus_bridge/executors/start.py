"""Makes a new Python process fit to run tasks, and tells its worker what it is."""

from __future__ import annotations

import os
import sys

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.executors import own_client, suitability
from isthmus_bridge.runtime import imports, output, path_order, program_modules
from isthmus_bridge.runtime.debugging import hooks
from isthmus_bridge.tasks import children

__all__ = ["prepare", "report_ready"]


def prepare() -> None:
    """Install what tasks rely on. A Python that cannot run tasks tells the worker why, and exits."""
    path_order.arrange()
    own_client.lend()
    if problem := suitability.unsupported_reason():
        _isthmus.failed(problem)
        os._exit(1)
    cancellation.install()
    hooks.install()
    imports.install()
    children.adapt()
    program_modules.install()
    os.register_at_fork(after_in_child=_isthmus.detach)
    output.flush_at_line_ends()


def report_ready() -> None:
    """Tell the worker that this executor takes work."""
    _isthmus.ready(
        (
            ("kind", "python"),
            ("python", f"{sys.version_info[0]}.{sys.version_info[1]}"),
            ("python_version", sys.version.split()[0]),
            ("cloudpickle", suitability.cloudpickle_version()),
            ("executable", sys.executable),
            ("hosts", "1"),
            ("debugging", "1"),
        )
    )
