"""The tasks that replace Dask's shuffle on disk.

Dask's own functions still divide the rows and put the result together. They get objects of this module
instead of a store of files (partd). A *piece* is a data frame or a list with rows for one output partition.
"""

from __future__ import annotations

import itertools
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

__all__ = ["Store", "merge", "pick", "run_fused", "split", "write"]

#: Pieces by the number of their output partition.
Pieces = Mapping[int, Any]


class Store:
    """The part of partd's interface that Dask's shuffles use. It lives in the memory of one task."""

    def __init__(self, *batches: Pieces) -> None:
        self.batches = list(batches)

    def append(self, batch: Pieces, **_: Any) -> None:
        """Add pieces."""
        self.batches.append(batch)

    def get(self, partition: int, **_: Any) -> Any:
        """All rows of an output partition, in the order in which they were added."""
        return _join([batch[partition] for batch in self.batches if partition in batch])

    def drop(self) -> None:
        """Do nothing: there are no files to remove after an error."""


def write(node: Callable[[Mapping[Any, Any]], Any], store_key: Any, keys: list[Any], *values: Any) -> Pieces:
    """Run a node that appends to the store `store_key`, and return what it has appended.

    `keys` and `values` are the other inputs of the node.
    """
    store = Store()
    node({**dict(zip(keys, values, strict=True)), store_key: store})
    return merge(*store.batches)


class _SortedFrame(Mapping[int, Any]):
    """Pieces that are slices of one frame, so that a task that needs one of them unpickles no others."""

    def __init__(self, frame: Any, rows: dict[int, slice]) -> None:
        self._frame = frame
        self._rows = rows

    def __getitem__(self, partition: int) -> Any:
        return self._frame.iloc[self._rows[partition]]

    def __contains__(self, partition: object) -> bool:
        return partition in self._rows

    def __iter__(self) -> Iterator[int]:
        return iter(self._rows)

    def __len__(self) -> int:
        return len(self._rows)


def split(frame: Any, column: str, partitions: Iterable[int]) -> Pieces:
    """Divide a data frame by the output partitions in `column`.

    This sorts the rows once, as Dask's shuffle by tasks does. Its writer for the disk takes longer.
    """
    from dask.dataframe.dispatch import group_split_dispatch

    if not len(frame):
        return {}
    if type(frame) is not sys.modules["pandas"].DataFrame:
        pieces = pick(group_split_dispatch(frame, frame[column], int(frame[column].max()) + 1), partitions)
        return {partition: piece for partition, piece in pieces.items() if len(piece)}
    numpy = sys.modules["numpy"]
    targets = frame[column].to_numpy(numpy.intp)
    counts = numpy.bincount(targets)
    # NumPy sorts integers of up to 16 bits in linear time.
    order = targets.astype(numpy.min_scalar_type(len(counts))).argsort(kind="stable")
    is_wanted = numpy.isin(numpy.arange(len(counts)), list(partitions))
    if not is_wanted.all():
        order, counts = order[numpy.repeat(is_wanted, counts)], counts * is_wanted
    bounds = itertools.pairwise([0, *counts.cumsum().tolist()])
    rows = {partition: slice(start, end) for partition, (start, end) in enumerate(bounds) if start < end}
    return _SortedFrame(frame.take(order), rows)


def pick(batch: Pieces, partitions: Iterable[int]) -> Pieces:
    """The pieces for these output partitions."""
    return {partition: batch[partition] for partition in partitions if partition in batch}


def run_fused(steps: list[tuple[Any, Any]], keys: list[Any], *values: Any) -> Any:
    """Run nodes with their keys in this order, and return the value of the last. Each value has one user.

    `keys` and `values` are their other inputs.
    """
    inputs = dict(zip(keys, values, strict=True))
    made: dict[Any, Any] = {}
    for key, node in steps:
        made[key] = node({one: made.pop(one) if one in made else inputs[one] for one in node.dependencies})
    return made[steps[-1][0]]


def merge(*batches: Pieces) -> Pieces:
    """Join the pieces that are for the same output partition."""
    store = Store(*batches)
    return {partition: store.get(partition) for partition in set().union(*batches)}


def _join(pieces: list[Any]) -> Any:
    if all(type(piece) is list for piece in pieces):
        return list(itertools.chain.from_iterable(pieces))
    if len(pieces) == 1:
        return pieces[0]
    import pandas as pd
    from dask.dataframe.dispatch import concat

    try:
        # Dask has no annotations for this function.
        return concat(pieces, uniform=True)  # type: ignore[no-untyped-call]
    except TypeError:
        # Dask cannot unite categories that differ in type or order. Its shuffle on disk does this instead.
        return pd.concat(pieces)
