"""Divides the counting of a layer among tasks, or among threads if its data is in this process.

Each counts several partitions into one grid, because moving a grid costs as much as counting a million
points. Grids are added in a fixed order, so a task that runs again changes no sum.
"""

from __future__ import annotations

import itertools
import math
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

import numpy as np

from isthmus_bridge.base import machine

from .._native import kernels
from .._native.tasks import kernel_view, stopping
from . import _limits as limits
from ._grids import Grid, add, cell_bytes, count
from ._layers import Bounds, Layer

if TYPE_CHECKING:
    from ..client import AnyClient, TaskView


def view_of(client: AnyClient | None, title: str) -> TaskView:
    """For the tasks of one step."""
    if client is None or not client.client.is_open:
        raise RuntimeError(
            "the client of this scene has ended, and the data with it: use the scene inside the "
            "`with isthmus.Client():` in which it was made, or make it again"
        )
    return kernel_view(client, f"viz.{title}")


def _shares(layer: Layer, places: Sequence[int], slots: int, cells: int, room: float) -> list[list[int]]:
    """Runs of partitions with about the same number of rows: one for each slot, if that is worth a grid."""
    extents = [layer.extents[place] for place in places]
    rows = sum(extent.size for extent in extents)
    steps = rows * (limits.STEPS_PER_LINE if layer.kind == "lines" else 1)
    needed = max(
        rows / limits.TASK_ROWS_MAX,
        len(places) / limits.TASK_PARTS_MAX,
        sum(extent.stored_bytes for extent in extents) / room,
    )
    slots = max(min(slots, steps // max(limits.TASK_STEPS_MIN, cells)), 1)
    wanted = max(math.ceil(needed / slots), 1) * slots
    shares: dict[int, list[int]] = defaultdict(list)
    ends = itertools.accumulate(extent.size for extent in extents)
    for place, extent, end in zip(places, extents, ends, strict=True):
        shares[(2 * end - extent.size) * wanted // (2 * rows)].append(place)
    return list(shares.values())


def _added(grids: Iterable[Grid], layer: Layer, *, owned: bool) -> Grid:
    """The sum. Unless it is `owned`, the first grid is in the store, and is neither changed nor kept."""
    remaining = iter(grids)
    total = next(remaining)
    if total.dtype == np.int32 and layer.size > np.iinfo(np.int32).max:
        total, owned = total.astype(np.int64), True
    with np.errstate(over="ignore", invalid="ignore"):
        for grid in remaining:
            total, owned = add(total, grid, out=total if owned else None), True
    return total if owned else total.copy()


def _in_threads(
    layer: Layer, places: list[int], counter: Callable[..., Grid], cells: int, grid_bytes: int
) -> Grid:
    threads = min(machine.cores(), max(limits.GRID_BYTES_MAX // max(grid_bytes, 1), 1))
    shares = _shares(layer, places, threads, cells, math.inf)
    if len(shares) == 1:
        return counter(layer.parts[place] for place in places)
    stopped = threading.Event()

    def count_share(share: list[int]) -> Grid:
        return counter(layer.parts[place] for place in share if not stopped.is_set())

    with ThreadPoolExecutor(threads, "isthmus-viz") as pool:
        try:
            return _added(pool.map(count_share, shares), layer, owned=True)
        finally:
            stopped.set()


def _by_worker(layer: Layer, places: list[int], cells: int, room: float) -> list[list[int]]:
    """Stored partitions are only combined with those of the same worker, so that none has to move."""
    cores = {extent.home: extent.cores for extent in layer.extents}
    homes: dict[str | None, list[int]] = defaultdict(list)
    for place in places:
        homes[layer.extents[place].home if layer.extents[place].stored_bytes else None].append(place)
    shares = (
        _shares(layer, own, sum(cores.values()) if home is None else cores[home], cells, room)
        for home, own in homes.items()
    )
    return [share for turn in itertools.zip_longest(*shares) for share in turn if share]


def grid_of(
    layer: Layer, client: AnyClient | None, bounds: Bounds, width: int, height: int, *, separate: bool = False
) -> Grid:
    """The grid of the whole layer. See `_grids.count`."""
    counter = partial(count, style=layer.style, bounds=bounds, width=width, height=height, separate=separate)
    places = [at for at, extent in enumerate(layer.extents) if extent.size and extent.bounds.overlaps(bounds)]
    cells = width * height
    grid_bytes = cells * cell_bytes(layer.style, separate=separate)
    if not places:
        return counter([])
    if layer.is_local and (client is None or kernels.is_installed()):
        return _in_threads(layer, places, counter, cells, grid_bytes)
    view = view_of(client, "count")
    # The scheduler's own store has the session 0. Without a worker, the tasks wait for one.
    stores = [float(one.memory_max) for one in view.client.memory() if int(one.session, 16)] or [math.inf]
    shares = _by_worker(layer, places, cells, min(stores) * limits.TASK_STORE_SHARE)
    ahead = int(min(max(sum(stores) * limits.GRIDS_STORE_SHARE / max(grid_bytes, 1), 1), len(shares)))
    with stopping() as futures:

        def grids() -> Iterator[Grid]:
            for done in range(len(shares)):
                for share in shares[done + len(futures) : done + ahead]:
                    futures.append(view.submit(counter, [layer.parts[place] for place in share]))
                yield futures[0].result()
                futures.popleft()

        return _added(grids(), layer, owned=False)
