"""What a client and its views do differently because of its shipment."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING, Any

from .._code.shipment import Shipment
from .._engine.engine import Engine
from ..options import TaskOptions
from .view import View


class ShippingView(View):
    """A view of a client that may ship code."""

    _shipment: Shipment

    if not TYPE_CHECKING:  # the signatures stay those of `View`

        @functools.wraps(View.map)
        def map(self, fn: Any, *iterables: Any, **how: Any) -> Any:
            """Executors count tasks, so with `max_tasks_per_child` each call is one, as in a process pool."""
            if self._shipment.max_tasks and how.get("chunksize") is None:
                how["chunksize"] = 1
            return super().map(fn, *iterables, **how)

    def _follow_packages(self, engine: Engine) -> None:
        if self._shipment.shows_progress:
            from .._services import packages

            packages.follow(engine)

    def _check_backend(self, options: TaskOptions) -> None:
        """Refuse here what would fail on the engine, and end the session there."""
        if options.has_engine and self._shipment.has_code:
            raise ValueError(
                f"packages, py_modules and working_dir work only on the workers of Isthmus: for backend="
                f"{options.backend!r}, install the code on the engine and use a client without them"
            )
