"""What to do about a missing library. With `packages`, installing it on the worker does not help."""

from __future__ import annotations

import re
import sys

__all__ = ["installing", "is_built", "missing_module"]


def is_built(python: str) -> bool:
    """Whether this is the path of a Python that a worker has set up; see `isthmus_bridge.packages.cache`."""
    return re.search(r"/environment-v\d+-\w+/venv/bin/", python) is not None


def installing(library: str, extra: str = "") -> str:
    """How this process gets a library, which may be in an extra of Isthmus."""
    if is_built(sys.executable):
        return f'add "{library}" to the client\'s `packages`'
    return f"pip install 'isthmus[{extra}]'" if extra else f"pip install '{library}'"


def missing_module(name: str | None) -> str:
    """What to do if an executor cannot import a module."""
    from isthmus_bridge.runtime import program_modules

    return program_modules.explain(name) + _supplying()


def _supplying() -> str:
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
