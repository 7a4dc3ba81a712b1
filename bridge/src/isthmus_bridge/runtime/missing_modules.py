"""What to do about a module that a task cannot import."""

from __future__ import annotations

import sys

from isthmus_bridge.base.advice import is_built
from isthmus_bridge.runtime import program_modules

__all__ = ["missing_module"]


def missing_module(name: str | None) -> str:
    """What to do if an executor cannot import a module."""
    return program_modules.explain(name) + _supplying()


def _supplying() -> str:
    if "isthmus_bridge.backends.remote" in sys.modules and "_isthmus" not in sys.modules:
        return (
            "An engine does not get the client's packages: install the module on its workers, or send it "
            "with Client(py_modules=[...])."
        )
    if is_built(sys.executable):
        return (
            "The tasks of this client do not see the worker's packages: add the module's package to the "
            "client's `packages`, or send the module with Client(py_modules=[...])."
        )
    return (
        "Install the module on the worker, have it installed with Client(packages=[...]), or send it with "
        "Client(py_modules=[...]). Or add its folder to the path (PYTHONPATH, sys.path) before you start the "
        "worker, or create the client that starts the cluster."
    )
