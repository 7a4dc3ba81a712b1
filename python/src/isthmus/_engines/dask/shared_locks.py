"""Refuses a graph whose write lock would not hold against a graph that is still running.

`distributed` has one kind of lock. Here, the kind depends on where a graph runs; see `writes.Exclusion`.

As on `distributed`, each call of `da.store` or `to_hdf` has its own default lock. Graphs share a lock if they
compute parts of one such call, get the same `SerializableLock`, or write the same netCDF file. A shared lock
holds only if the graphs all run on Isthmus workers, or all on Dask as a whole. Otherwise, a program gets a
`RuntimeError` when it starts one of them while another is running.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from isthmus_bridge.engines.dask.writes import Exclusion


class _Graph(NamedTuple):
    run: weakref.ref[Any]
    locks: Mapping[str, Exclusion]
    has_tasks_left: Callable[[], bool | None]

    def is_running(self) -> bool:
        left = self.has_tasks_left()
        return self.run() is not None if left is None else left


_lock: Final = threading.Lock()
_graphs: Final[list[_Graph]] = []


def note(run: object, locks: Mapping[str, Exclusion], has_tasks_left: Callable[[], bool | None]) -> None:
    """`run` computes a graph with these locks. `has_tasks_left` returns None before its first task."""
    with _lock:
        _graphs[:] = [one for one in _graphs if one.is_running()]
        others = [one.locks for one in _graphs if one.run() is not run]
        pairs = {(locks[name], other[name]) for other in others for name in locks.keys() & other.keys()}
        if any(ours != theirs or ours == "order" for ours, theirs in pairs):
            raise RuntimeError(
                "this graph shares a write lock or a netCDF file with a graph that is still running, but "
                "their writers do not exclude each other where they run. Compute both in one call, or one "
                'after the other, or run both with backend="native"'
            )
        _graphs.append(_Graph(weakref.ref(run), locks, has_tasks_left))
