"""The engines under comparison, one per file, with a common interface."""

from __future__ import annotations

import importlib

from .base import Engine

#: The columns of the table in order. `isthmus` comes first, because the ratios refer to it.
NAMES = ("isthmus", "processpool", "ray", "dask", "celery")
TITLES = {"processpool": "ProcessPoolExecutor", "dask_tls": "Dask with TLS"}


def title_of(name: str) -> str:
    """The name of an engine in a table."""
    return TITLES.get(name, name.capitalize())


def load(name: str, slots: int) -> Engine:
    """Create the engine with this name, without starting it."""
    module = importlib.import_module(f"{__name__}.{name}_engine")
    engine: Engine = module.make(slots)
    return engine
