"""Runs the libraries of machine learning on the cluster. Each library is imported on first use."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._batches import map_batches
    from ._gangs.rank import Rank
    from ._joblib.scope import joblib
    from ._optuna.driver import optimize
    from ._pipelines.pipeline import Pipeline
    from ._pipelines.run import Run

__all__ = ["Pipeline", "Rank", "Run", "joblib", "map_batches", "optimize"]

_MODULES = {
    "Pipeline": "_pipelines.pipeline",
    "Rank": "_gangs.rank",
    "Run": "_pipelines.run",
    "joblib": "_joblib.scope",
    "map_batches": "_batches",
    "optimize": "_optuna.driver",
}

if not TYPE_CHECKING:  # type checkers would accept any name

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f".{_MODULES[name]}", __name__), name)

    def __dir__() -> list[str]:
        return list({*globals(), *_MODULES})
