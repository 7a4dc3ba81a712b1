"""The method of clients and views for gangs. Its modules are imported on first use."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, TypeVar

from .._base.durations import Duration, in_seconds
from .._base.threaded import awaitable
from .._task import TaskFunction
from .._ties.functions import resolved_natively
from ..options import SwiftFunction, TaskOptions

if TYPE_CHECKING:
    from .._engine.engine import Engine

T = TypeVar("T")


class GangMethods:
    """Runs gangs."""

    _engine: Engine
    _task_options: TaskOptions

    def gang(
        self,
        fn: Callable[..., Coroutine[Any, Any, T] | T],
        /,
        *args: Any,
        size: int,
        restarts: float = 0,
        start_timeout: Duration | None = None,
        **kwargs: Any,
    ) -> list[T]:
        """Call `fn(rank, *args, **kwargs)` in `size` processes at once, and wait for their results.

        `rank` is an `isthmus.ml.Rank`. All ranks start together or none does. If one raises an exception or
        is lost, all are stopped; without a restart left, its error is raised. The options of a view, such as
        `resources`, apply to each rank. Raises `TaskRefused` if the cluster is known to be too small.

        Args:
            fn: a Python function.
            args: its further arguments, as for `submit`. They are sent once.
            size: the number of ranks. Each takes a slot.
            restarts: how often all ranks start again after a failure; `math.inf` for always.
            start_timeout: the seconds to wait for slots, for each attempt, before `TimeoutError`. By default
                there is no limit if the gang is known to fit, and otherwise one of ten minutes.
            kwargs: further arguments of the function.
        """
        from ..ml._capacity import Demand
        from ..ml._gangs.gang import Gang

        fn, options = resolved_natively(self._engine, fn, self._task_options)
        if isinstance(fn, TaskFunction):
            options, fn = fn.merged_options(options), fn.__wrapped__  # type: ignore[attr-defined]
        if not callable(fn) or isinstance(fn, SwiftFunction):
            raise TypeError(f"the ranks of a gang run a Python function, not {fn!r}")
        if self._engine.ledger.detached:
            raise ValueError(
                "a gang needs a client that stays, and this one is detached: submit a task that calls "
                "isthmus.current().gang(...)"
            )
        given = {name: value for name, value in vars(options).items() if value is not None}
        demand = Demand(*(dict(given.pop(name, ())) for name in ("resources", "affinity", "anti_affinity")))
        client: Any = getattr(self, "_client", self)
        return Gang(client, demand, given, size, restarts, in_seconds(start_timeout)).run(fn, args, kwargs)

    gang_async = awaitable(gang, waits_for_tasks=True)
