"""The rule for objects of engines: such an object ties its call to its engine, without a fallback.

If the call cannot go there, a function of Ray runs bare, and a task of Celery does so only if the call names
another backend. A value then passes through this process, with a warning.
`functions` applies this to what is called, and `values` to all else that a call contains.

Futures and references are replaced by their values at any depth, even inside objects and closures. A remote
function keeps Ray's rule that only top-level arguments are resolved. For calls that outlive the program, such
as jobs, the values are always copied.
"""

from __future__ import annotations

import sys
import warnings
from dataclasses import replace
from typing import Any

from ..._session.threads.engine import Engine
from ...options import TaskOptions


def obstacle(engine: Engine, name: str, options: TaskOptions) -> str:
    """Why a call with these options cannot be tied to the engine `name`; empty if it can."""
    ledger = engine.ledger
    if options.drives:
        return f"the call is a driver of {options.drives.capitalize()}"
    if options.role is not None or options.is_concurrent or options.cache:
        return "actors and the options cache and concurrency need the workers of Isthmus"
    if options.backend not in {None, name}:
        return f"the call is for the backend {options.backend!r}"
    if name == "celery" and options.backend:
        # The call waits for it or is refused. The other names may also mean workers that the engine hosts.
        return ""
    if name not in ledger.engines and name not in ledger.backends.values():
        return f"{name.capitalize()} is no backend of this cluster (see the option backends)"
    # A registered task of Celery runs the code of its app.
    if ledger.ships_code and name != "celery":
        return "packages, py_modules and working_dir need the workers of Isthmus"
    return ""


def tied_to(name: str, options: TaskOptions) -> TaskOptions:
    """The options of a call that runs on this engine or not at all."""
    return replace(options, backend=name, fallback=False)


def warn(message: str) -> None:
    """Warn at the line of the program that has made the call."""
    frame: Any = sys._getframe()
    level = 1
    while frame and str(frame.f_globals.get("__name__")).partition(".")[0] in {
        "isthmus",
        "contextlib",
        "dask",
    }:
        frame, level = frame.f_back, level + 1
    warnings.warn(message, RuntimeWarning, stacklevel=level)
