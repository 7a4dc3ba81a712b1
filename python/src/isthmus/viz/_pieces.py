"""The partitions of a user's data, and what tasks do with them. Nothing is stored a second time."""

from __future__ import annotations

import math
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from isthmus_bridge.base import machine

from . import _limits as limits
from . import _tables as tables
from ._layers import Extent, Part
from ._times import Time


class Columns(NamedTuple):
    """The names that the user gave."""

    #: x and y, and for lines those of the other end.
    coordinates: tuple[Any, ...]
    value: Any = None
    by: Any = None
    ids: Any = None
    #: What a click shows. None stands for the other columns that were named.
    details: tuple[Any, ...] | None = None

    @property
    def drawn(self) -> list[Any]:
        """Those that a picture needs."""
        names = *self.coordinates, self.value, self.by
        return list(dict.fromkeys(name for name in names if name is not None))

    @property
    def named(self) -> list[Any]:
        """All that must exist."""
        return list(dict.fromkeys([*self.drawn, *[self.ids] * (self.ids is not None), *(self.details or ())]))


class Survey(NamedTuple):
    """What a first look at a piece finds."""

    extent: Extent
    #: Its categories with their numbers of rows. None stands for a missing value.
    sizes: dict[Any, int]
    #: Whether the type of the column lists them.
    is_declared: bool
    #: The types of x, y and the value, unless they are numbers.
    times: tuple[Time | None, ...]


@dataclass(frozen=True, eq=False)
class Piece:
    """One partition. This is an `Unread`."""

    #: A table, `RowGroups`, or a future of a table, which a task gets as its value.
    source: Any
    columns: Columns
    is_file: bool = False
    #: The places of its own categories among those of the layer.
    places: Mapping[Any, int] = field(default_factory=dict)
    #: The result of `read` for a table in this process, which is converted only once.
    ready: Part | None = None
    #: What `checksums` gave when `ready` was made.
    first_checksums: Mapping[Any, int] = field(default_factory=dict)

    def _table(self, *, rows: bool) -> Any:
        columns = self.columns
        if self.is_file:
            return self.source.table(columns.named if rows else columns.drawn, columns.by)
        table = tables.with_index(tables.table_of(self.source), columns.named)
        tables.check_names(columns.named, tables.names_of(table))
        tables.length_of(table, columns.named)
        return table

    def _numbers(self, table: Any) -> tuple[Part, tuple[Time | None, ...]]:
        ends: list[Any] = [tables.numbers(table[name], name) for name in self.columns.coordinates]
        name = self.columns.value
        value, time = (None, None) if name is None else tables.numbers(table[name], name)
        return replace(Part(*(end[0] for end in ends)), value=value), (ends[0][1], ends[1][1], time)

    def _codes(self, coded: tables.Coded) -> NDArray[np.int32]:
        # The code -1 takes the last entry.
        return np.array([self.places.get(one, -1) for one in (*coded.values, None)], np.int32).take(
            coded.codes
        )

    def checksums(self) -> dict[Any, int]:
        """A checksum of each named column that NumPy holds. Others are immutable, or have been copied."""
        table, found = self._table(rows=False), {}
        for name in self.columns.named:
            column = table[name]
            column = getattr(getattr(column, "array", column), "codes", column)
            if isinstance(getattr(column, "dtype", None), np.dtype):
                found[name] = _checksum(np.asarray(column))
        return found

    def modified_columns(self) -> list[Any]:
        """The columns of a table in this process that have changed since they were read."""
        now = self.checksums() if self.first_checksums else {}
        return [name for name, before in self.first_checksums.items() if now.get(name) != before]

    def with_places(self, places: Mapping[Any, int]) -> Piece:
        """The piece, once the categories of the whole layer are known."""
        piece = replace(self, places=places)
        if self.ready is None:
            return piece
        by = self.columns.by
        codes = piece._codes(tables.coded(self._table(rows=False)[by], by))
        return replace(piece, ready=replace(self.ready, category=codes))

    def __reduce__(self) -> Any:
        """A task converts the table itself, so that its numbers are not sent twice."""
        return Piece, (self.source, self.columns, self.is_file, self.places)

    def read(self, *, rows: bool) -> Part:
        """See `loaded`."""
        if self.ready is not None and not rows:
            return self.ready
        table, columns = self._table(rows=rows), self.columns
        part = self.ready if self.ready is not None else self._numbers(table)[0]
        if columns.by is not None and part.category is None:
            part = replace(part, category=self._codes(tables.coded(table[columns.by], columns.by)))
        if not rows:
            return part
        import pyarrow as pa

        details = columns.named if columns.details is None else columns.details
        shown = pa.table({str(name): tables.shown(table, name) for name in details}) if details else None
        return replace(
            part, rows=shown, ids=None if columns.ids is None else tables.shown(table, columns.ids)
        )

    def survey(self) -> tuple[Survey, Part]:
        """What it has, and its numbers without the categories."""
        table, by = self._table(rows=False), self.columns.by
        part, times = self._numbers(table)
        sizes: dict[Any, int] = {}
        is_declared = False
        if by is not None:
            codes, values, is_declared = tables.coded(table[by], by)
            missing, *counts = np.bincount(codes.astype(np.intp) + 1, minlength=len(values) + 1).tolist()
            for value, count in zip([*values, None], [*counts, missing], strict=True):
                if count or (is_declared and value is not None):
                    sizes[value] = sizes.get(value, 0) + count
        stored = 0 if self.is_file else tables.bytes_of(table)
        extent = Extent(len(part), part.bounds(), stored, cores=machine.cores())
        return Survey(extent, sizes, is_declared, times), part


def _checksum(column: NDArray[Any]) -> int:
    """A checksum of all rows. A CRC of them would take half as long as drawing them.

    So the rows are laid out as a matrix, and summed in both directions. A changed row changes two sums, and
    so do two rows that swap their values. The sample shows changes of whole ranges, which might cancel out.
    """
    sample = zlib.crc32(column[:: len(column) // limits.COMPARED_ROWS_MAX + 1].tobytes())
    if column.dtype.kind not in "biufmM" or column.itemsize not in {1, 2, 4, 8}:
        return zlib.crc32(column.tobytes())
    bits = column.view(f"u{column.itemsize}")
    width = math.isqrt(len(bits)) + 1
    whole = len(bits) - len(bits) % width
    matrix = bits[:whole].reshape(-1, width)
    sums = [matrix.sum(axis, dtype=bits.dtype) for axis in (0, 1)]
    return zlib.crc32(np.concatenate([*sums, bits[whole:]]).tobytes(), sample)


def survey(piece: Piece) -> Survey:
    """The task that looks at a piece."""
    return piece.survey()[0]
