"""The tasks that replace Dask's shuffle on disk.

Dask's own functions still divide the rows and put the result together. They get objects of this module
instead of a store of files (partd). A *piece* is a data frame or a list with rows for one output partition.
"""

from __future__ import annotations

import itertools
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

__all__ = ["Store", "merge", "pick", "split", "write"]

#: Pieces by the number of their output partition.
Pieces = dict[int, Any]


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


def split(frame: Any, column: str, partitions: Iterable[int]) -> Pieces:
    """Divide a data frame by the output partitions in `column`.

    This sorts the rows once, as Dask's shuffle by tasks does. Its writer for the disk takes longer.
    """
    from dask.dataframe.dispatch import group_split_dispatch

    if not len(frame):
        return {}
    pieces = pick(group_split_dispatch(frame, frame[column], int(frame[column].max()) + 1), partitions)
    return {partition: piece for partition, piece in pieces.items() if len(piece)}


def pick(batch: Pieces, partitions: Iterable[int]) -> Pieces:
    """The pieces for these output partitions."""
    return {partition: batch[partition] for partition in partitions if partition in batch}


def merge(*batches: Pieces) -> Pieces:
    """Join the pieces that are for the same output partition."""
    store = Store(*batches)
    return {partition: store.get(partition) for partition in set().union(*batches)}


def _join(pieces: list[Any]) -> Any:
    if all(type(piece) is list for piece in pieces):
        return list(itertools.chain.from_iterable(pieces))
    if len(pieces) == 1:
        return pieces[0]
    from dask.dataframe.dispatch import concat

    return concat(pieces, uniform=True)  # type: ignore[no-untyped-call]
