"""Finds the partitions of what a user passes, and learns their bounds and categories where they are."""

from __future__ import annotations

import concurrent.futures
import os
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from isthmus_bridge.runtime.files.names import text_of

from .._client.current_client import choose_client
from .._native import kernels
from .._native.tasks import stopping
from ..future import Future
from . import _limits as limits
from . import _tables as tables
from ._counting import view_of
from ._layers import Extent
from ._pieces import Columns, Piece, Survey, survey
from ._times import Time, first

if TYPE_CHECKING:
    from ..client import AnyClient


class Found(NamedTuple):
    """What a layer needs beside its style."""

    pieces: list[Piece]
    extents: list[Extent]
    categories: list[Any]
    #: The rows of each category.
    sizes: NDArray[np.int64]
    #: None if the pieces are in this process.
    client: AnyClient | None
    #: See `Survey`.
    times: tuple[Time | None, ...]


def _of_table(data: Any, columns: Columns, rows: int) -> Iterator[Piece]:
    table = tables.with_index(tables.table_of(data), columns.named)
    tables.check_names(columns.named, tables.names_of(table))
    length = tables.length_of(table, columns.named)
    for start in range(0, max(length, 1), rows):
        yield Piece(tables.rows_between(table, start, start + rows, length), columns)


def _flat(data: Any) -> Iterator[Any]:
    if isinstance(data, (list, tuple, Iterator)) and not hasattr(data, "__arrow_c_stream__"):
        for one in data:
            yield from _flat(one)
    else:
        yield text_of(data) if isinstance(data, (str, os.PathLike)) else data


def _pieces(data: Any, columns: Columns, client: AnyClient | None) -> Iterator[Piece]:
    rows = limits.PART_ROWS // (1 if len(columns.coordinates) == 2 else limits.STEPS_PER_LINE)
    given, sources = list(_flat(data)), None
    for one in given:
        if isinstance(one, str):
            from ._files import pieces_in, sources_of

            sources = sources or sources_of([name for name in given if isinstance(name, str)], client)
            yield from pieces_in(sources[one], columns, rows, client)
        else:
            yield from _of_value(one, columns, rows, client)


def _of_value(data: Any, columns: Columns, rows: int, client: AnyClient | None) -> Iterator[Piece]:
    if isinstance(data, Future):
        yield Piece(data, columns)
    elif isinstance(data, concurrent.futures.Future):
        yield from _of_table(data.result(), columns, rows)
    elif hasattr(type(data), "to_delayed") and hasattr(data, "columns"):
        data = tables.with_index(data, columns.named)
        tables.check_names(columns.named, list(data.columns))
        view = view_of(choose_client(client, "embedded"), "dask")
        futures = view.compute(list(data[columns.named].to_delayed()))
        yield from (Piece(future, columns) for future in futures)
    elif hasattr(type(data), "collect_schema") and hasattr(type(data), "collect"):
        tables.check_names(columns.named, data.collect_schema().names())
        yield from _of_table(data.select(columns.named), columns, rows)
    else:
        yield from _of_table(data, columns, rows)


def _categories(surveys: Sequence[Survey], name: Any) -> tuple[list[Any], NDArray[np.int64]]:
    """They are sorted, unless all partitions declare the same order. A missing value comes last."""
    sizes: Counter[Any] = Counter()
    for one in surveys:
        sizes.update(one.sizes)
        tables.check_category_count(len(sizes), name)
    values = [value for value in sizes if value is not None]
    if not all(one.is_declared and [*one.sizes][: len(values)] == values for one in surveys):
        try:
            values = sorted(values)
        except TypeError:
            values = sorted(values, key=lambda value: (type(value).__name__, str(value)))
    values += [None] * (None in sizes)
    return values, np.array([sizes[value] for value in values], np.int64)


def _needs_cluster(pieces: Sequence[Piece], client: AnyClient | None) -> bool:
    if any(isinstance(piece.source, Future) for piece in pieces):
        return True
    in_files: int = sum(piece.source.size for piece in pieces if piece.is_file)
    if kernels.is_installed() and not 0 < in_files <= limits.LOCAL_FILE_ROWS_MAX:
        return in_files > 0
    return choose_client(client, "open") is not None


def _surveyed(pieces: list[Piece], client: AnyClient) -> list[Survey]:
    view = view_of(client, "survey")
    with stopping() as futures:
        futures.extend(view.submit(survey, piece) for piece in pieces)
        surveys = []
        for piece, future in zip(pieces, futures, strict=True):
            if isinstance(piece.source, Future) and (error := piece.source.exception()) is not None:
                raise error
            found = future.result()
            outcomes = getattr(piece.source, "outcome", None), future.outcome
            home = next((one.worker for one in outcomes if one and one.backend == "native"), None)
            surveys.append(found._replace(extent=found.extent._replace(home=home)))
    return surveys


def find(data: Any, columns: Columns, client: AnyClient | None) -> Found:
    """Look at all of the data once. Raises what is wrong with it."""
    if client is not None:
        choose_client(client)
    pieces = list(_pieces(data, columns, client))
    if _needs_cluster(pieces, client):
        client = choose_client(client, "embedded")
        view = view_of(client, "put")
        pieces = [
            one
            if one.is_file or isinstance(one.source, Future)
            else replace(one, source=view.put(one.source))
            for one in pieces
        ]
        surveys = _surveyed(pieces, client)
    else:
        client, looks = None, [piece.survey() for piece in pieces]
        surveys = [found for found, _ in looks]
        pieces = [
            replace(piece, ready=part, first_checksums={} if piece.is_file else piece.checksums())
            for piece, (_, part) in zip(pieces, looks, strict=True)
        ]
    categories, sizes = _categories(surveys, columns.by)
    if columns.by is not None:
        places = {value: place for place, value in enumerate(categories)}
        pieces = [
            piece.with_places({value: places[value] for value in found.sizes})
            for piece, found in zip(pieces, surveys, strict=True)
        ]
    times = tuple(first(found.times[at] for found in surveys) for at in range(3))
    return Found(pieces, [found.extent for found in surveys], categories, sizes, client, times)
