"""The options and the status of a pool."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from isthmus_bridge.values.hints.batching import Layout, batched

from .._base.durations import Duration, checked_seconds
from .._services.handle import check_integer, check_name
from . import limits

__all__ = ["UNORDERED", "PoolStatus", "Serving", "batched"]


@dataclass(frozen=True)
class Serving:
    """How a pool batches its calls and bounds its queue; see `Client.actor_pool`."""

    #: The largest batch for each method that takes batches. Callers pass single values. The method gets a
    #: list for each parameter, and returns a list, tuple, array or tensor with one result for each caller.
    batching: Mapping[str, int] = field(default_factory=dict)
    #: How many calls may wait for an actor. A further call raises `PoolFull`. With None, none is refused.
    max_waiting: int | None = None
    #: How many seconds a call waits for others to fill its batch although an actor is free.
    batch_wait: Duration = 0
    #: Whether a batch that raises an exception runs again in halves, until the bad input is alone. The other
    #: inputs then run several times. With False, all callers of the batch get the exception.
    split_failed_batches: bool = True
    #: Processes that make a pool with the same name share its actors, `name-0`, `name-1` and so on. These
    #: live until `kill`: `close` only ends this process's use of them. It cannot be resized or replaced.
    #: A pool with another class, other arguments or other code raises `ActorExists`.
    name: str | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.batching, Mapping) or not all(isinstance(one, str) for one in self.batching):
            raise TypeError(f'batching maps methods to sizes, as in {{"embed": 32}}, not {self.batching!r}')
        for method, size in self.batching.items():
            check_integer(f"the batch size of {method}", size, 1, limits.POOL_BATCH_SIZE_MAX)
        if self.max_waiting is not None:
            check_integer("max_waiting", self.max_waiting, 0)
        seconds = checked_seconds("batch_wait", self.batch_wait)
        if not 0 <= seconds <= limits.POOL_BATCH_WAIT_SECONDS_MAX:
            most = limits.POOL_BATCH_WAIT_SECONDS_MAX
            raise ValueError(f"batch_wait is from 0 to {most:g} seconds, not {self.batch_wait!r}")
        if not isinstance(self.split_failed_batches, bool):
            raise TypeError(f"split_failed_batches is True or False, not {self.split_failed_batches!r}")
        if self.name is not None:
            check_name("a pool", self.name)
        object.__setattr__(self, "batching", dict(self.batching))
        object.__setattr__(self, "batch_wait", seconds)


@dataclass(frozen=True)
class ServingWithSettings(Serving):
    """That of a class whose marked methods have other parameters beside their columns."""

    layouts: Mapping[str, Layout] = field(default_factory=dict)


@dataclass(frozen=True)
class PoolStatus:
    """What this process knows about a pool, from `ActorPool.status`."""

    #: The number of actors.
    size: int
    #: How many of them take calls. The others are starting, are slow to answer, or have ended.
    ready: int
    #: The calls that no actor has yet.
    waiting: int
    #: The unfinished calls that were sent to actors. Each caller of a batch counts.
    running: int
    #: One sentence for each actor that is not ready, with the reason.
    problems: tuple[str, ...] = field(default=(), compare=False)


class Order(enum.Enum):
    """The type of `UNORDERED`, which no constructor of a user expects."""

    UNORDERED = "unordered"


#: For `Client.actor`, `ordered=UNORDERED` is `ordered=False` even if the constructor takes that keyword too.
UNORDERED: Final = Order.UNORDERED
