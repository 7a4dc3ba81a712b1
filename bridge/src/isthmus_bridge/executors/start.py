"""Makes a new Python process fit to run tasks, and tells its worker what it is."""

from __future__ import annotations

import gc
import os
import sys

import _isthmus
import isthmus_bridge
from isthmus_bridge import cancellation
from isthmus_bridge.executors import own_client, preloading, suitability, template
from isthmus_bridge.runtime import imports, output, path_order, program_modules
from isthmus_bridge.runtime.debugging import hooks
from isthmus_bridge.tasks import children

__all__ = ["prepare", "report_ready"]


def prepare(preload: str, *, is_template: bool, collects: bool = True) -> None:
    """Install what tasks rely on. A Python that cannot run tasks tells the worker why, and exits.

    In a template, this returns once in each executor that is forked. The bootstrap has paused the
    garbage collector, and `collects` says whether it ran before.
    """
    path_order.arrange()
    own_client.lend()
    _refuse(suitability.unsupported_reason())
    imports.install()
    children.adapt()
    program_modules.install()
    output.flush_at_line_ends()
    if is_template:
        # Our own modules leave hardly any garbage, so no collection needs to visit their objects.
        gc.freeze()
    if collects:
        gc.enable()
    _refuse(preloading.load(preload))
    if is_template:
        template.serve()
    cancellation.install()
    hooks.install()
    os.register_at_fork(after_in_child=_isthmus.detach)


def _refuse(problem: str) -> None:
    if problem:
        _isthmus.failed(problem)
        os._exit(1)


def _protocol_mismatch() -> str:
    """Executors compare the numbers themselves before they get here, except those of protocol 1."""
    if hasattr(_isthmus, "PROTOCOL_VERSION"):
        return ""
    return (
        f"the worker speaks protocol 1 (Isthmus 0.5.0 or earlier), and {isthmus_bridge.__path__[0]} speaks "
        f"protocol {isthmus_bridge.PROTOCOL_VERSION}: install the same release of Isthmus for both, and "
        "rebuild Swift programs with it"
    )


def report_ready() -> None:
    """Tell the worker that this executor takes work."""
    _refuse(_protocol_mismatch())
    _isthmus.ready(
        (
            ("kind", "python"),
            ("python", f"{sys.version_info[0]}.{sys.version_info[1]}"),
            ("python_version", sys.version.split()[0]),
            ("cloudpickle", suitability.cloudpickle_version()),
            ("executable", sys.executable),
            ("debugging", "1"),
        )
    )
