"""What the function of a gang gets as its first argument."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Generator
from contextlib import contextmanager, nullcontext
from importlib import import_module
from typing import Any, Final, Literal, NamedTuple, TypeVar

import cloudpickle

from isthmus import ClusterError
from isthmus_bridge.base import advice, oldest

from . import ports

T = TypeVar("T")

#: What a rank asks of the gang's client. The client only keeps and passes on bytes, so it needs no library.
Verb = Literal["save", "save_own", "exchange", "barrier"]

#: Freeing a tracker waits for its ranks, so after an error it is left to the end of the process.
_trackers: Final[list[Any]] = []


class Place(NamedTuple):
    """A rank's place in its gang; see `Rank`."""

    number: int
    size: int
    local_index: int
    local_size: int
    host: str
    port: int
    attempt: int


class Rank:
    """One process of a gang, from `Client.gang`.

    `barrier`, `exchange`, `save_own` and `xgboost` are collective: all ranks call them, in the same order.

    All ranks must call `barrier`, `exchange`, `save_own` and `xgboost` in the same order. Otherwise, these
    calls raise `RuntimeError`.
    """

    def __init__(
        self,
        place: Place,
        ask: Callable[[Verb, bytes], Any],
        shared: bytes | None,
        own: bytes | None,
        unreached: dict[int, str] | None = None,
    ) -> None:
        #: The number of this rank, from 0. Ranks on one machine have consecutive numbers.
        self.index: int = place.number
        #: The number of ranks in the gang.
        self.size: int = place.size
        #: The number of this rank among the ranks on its machine.
        self.local_index: int = place.local_index
        #: The number of ranks on this machine.
        self.local_size: int = place.local_size
        #: The address of rank 0.
        self.host: str = place.host
        #: 1 at first, and one more after each restart.
        self.attempt: int = place.attempt
        self._ask, self._shared, self._own = ask, shared, own
        self._port, self._unreached = place.port, unreached or {}

    @property
    def port(self) -> int:
        """A port that was free at `host` when the gang started. `ClusterError` if it is closed."""
        if 0 in self._unreached:
            raise ClusterError(self._unreached[0])
        return self._port

    def save(self, state: object) -> None:
        """Save a checkpoint for all ranks. Only one rank calls this. Returns when the client has it."""
        data = _packed(state)
        self._ask("save", data)
        self._shared = data

    def load(self, default: Any = None) -> Any:
        """The last checkpoint that `save` stored in an earlier attempt or in this rank; else `default`."""
        return default if self._shared is None else pickle.loads(self._shared)

    def save_own(self, state: object) -> None:
        """Save this rank's part of a checkpoint, and wait for the other ranks to complete it."""
        data = _packed(state)
        self._ask("save_own", data)
        self._own = data

    def load_own(self, default: Any = None) -> Any:
        """This rank's part of the last complete checkpoint of `save_own`; `default` if there is none."""
        return default if self._own is None else pickle.loads(self._own)

    def barrier(self) -> None:
        """Wait until all ranks have called `barrier`."""
        self._ask("barrier", b"")

    def exchange(self, value: T) -> list[T]:
        """Share a value and return all ranks' values in order. Keep them small: the client relays them."""
        return [pickle.loads(data) for data in self._ask("exchange", _packed(value))]

    @contextmanager
    def xgboost(self) -> Generator[None]:
        """Inside this block, XGBoost's matrices and `train` span all ranks, each with its own rows.

        On one machine, everything listens on 127.0.0.1. On several, the workers need `--gang-ports`. The
        tracker then listens at `host`, and the ranks on all addresses.
        """
        if self._unreached:
            raise ClusterError(self._unreached[min(self._unreached)])
        try:
            import_module("xgboost")
        except ImportError as error:
            raise ImportError(
                "Rank.xgboost needs XGBoost on the workers: " + advice.installing("xgboost>=2.1")
            ) from error
        oldest.require("xgboost")
        from xgboost import collective, tracker

        served = None
        if self.index == 0:
            served = tracker.RabitTracker(n_workers=self.size, host_ip=self.host, sortby="task")
            _trackers.append(served)
            served.start()
        meeting = self.exchange(served.worker_args() if served else {})[0]
        # The tracker sorts these ids as texts.
        context = collective.CommunicatorContext(**meeting, dmlc_task_id=f"{self.index:08}")
        with ports.on_loopback() if self.local_size == self.size else nullcontext():
            context.__enter__()
        yield
        # Not after an error: this waits for the others, and the gang is stopped anyway.
        context.__exit__()
        if served is not None:
            served.wait_for()
            _trackers.remove(served)

    def __reduce__(self) -> Any:
        raise TypeError(f"{self!r} works only in its own process: pass rank.index or rank.size instead")

    def __repr__(self) -> str:
        return f"<Rank {self.index} of {self.size}, attempt {self.attempt}>"


def _packed(value: object) -> bytes:
    return bytes(cloudpickle.dumps(value))
