"""Divides Parquet files into pieces, and reads them."""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.parquet as pq

from isthmus_bridge.runtime.files.listing import Found
from isthmus_bridge.runtime.files.names import is_url, shown
from isthmus_bridge.runtime.files.reading import Copy, FileNotShared, opened

from ._limits import GROUP_ROWS_FREE, GROUP_ROWS_PER_BYTE
from ._tables import check_names

#: What stands in the name of a folder for a missing value.
_MISSING: Final = "__HIVE_DEFAULT_PARTITION__"


@contextlib.contextmanager
def _opened(copies: Sequence[Copy], **options: Any) -> Iterator[Any]:
    path = shown(copies[0][0])
    try:
        # Arrow reads a local file faster by its name.
        with (
            opened(copies) as raw,
            pq.ParquetFile(
                raw if is_url(path) else raw.name, page_checksum_verification=True, **options
            ) as file,
        ):
            yield file
    except (PermissionError, FileNotShared, MemoryError):
        raise
    except (pa.ArrowException, OSError) as error:
        raise ValueError(
            f"{path} is not a Parquet file, or is damaged: {error} Read other formats with pandas, Polars or "
            "Dask, and pass the table"
        ) from None


def _needs_pandas(field: pa.Field) -> bool:
    undeclared = (field.metadata or {}).get(b"ARROW:extension:name", b"").decode(errors="replace")
    return str(getattr(field.type, "extension_name", undeclared)).startswith("pandas.")


@dataclass(frozen=True, repr=False)
class RowGroups:
    """Some row groups of a file, as it was when the scene was made."""

    path: str
    stamp: tuple[int, int]
    groups: tuple[int, ...]
    size: int
    #: The columns that stand in the names of its folders, as in `kind=bus/part-0.parquet`.
    constants: dict[str, str]
    #: Whether it has periods or intervals, which Arrow reads as plain numbers until pandas has declared them.
    needs_pandas: bool = False
    #: Where it may be read. Stored tasks may have only `path` and `stamp`.
    copies: tuple[Copy, ...] = ()

    def table(self, wanted: Sequence[str] | None, categorical: str | None) -> Any:
        """These columns, or all."""
        stored = None if wanted is None else [name for name in wanted if name not in self.constants]
        coded = [] if categorical is None or categorical in self.constants else [categorical]
        if self.needs_pandas:
            with contextlib.suppress(ImportError):
                importlib.import_module("pandas.core.arrays.arrow.extension_types")
        with _opened(self.copies or [(self.path, self.stamp)], read_dictionary=coded) as file:
            table = file.read_row_groups(self.groups, stored, use_threads=False)
        for name, text in self.constants.items():
            if wanted is None or name in wanted:
                value = pa.scalar(None if text == _MISSING else text, pa.string())
                table = table.append_column(name, pa.repeat(value, self.size))
        return table


def pieces_of(files: Sequence[Found], wanted: Sequence[Any], rows: int) -> list[RowGroups]:
    """The files in pieces of about so many rows. Runs where they are."""
    pieces = []
    for found in files:
        path, stamp = shown(found.copies[0][0]), found.copies[0][1][:2]
        with _opened(found.copies) as file:
            names, about = file.schema_arrow.names, file.metadata
            needs_pandas = any(map(_needs_pandas, file.schema_arrow))
        folders = (folder.partition("=") for folder in Path(found.name).parent.parts)
        constants = {name: unquote(text) for name, equals, text in folders if equals and name not in names}
        check_names(wanted, [*names, *constants], found.name)
        groups: list[int] = []
        size = 0
        for group in range(about.num_row_groups):
            groups.append(group)
            size += (count := about.row_group(group).num_rows)
            if count > GROUP_ROWS_FREE + GROUP_ROWS_PER_BYTE * found.size:
                raise ValueError(
                    f"{found.name} declares a group of {count:,} rows, far more than its size accounts for, "
                    "and a group is read as a whole. Write it with smaller row groups, or pass its table"
                )
            if size >= rows or group == about.num_row_groups - 1:
                pieces.append(
                    RowGroups(path, stamp, tuple(groups), size, constants, needs_pandas, found.copies)
                )
                groups, size = [], 0
    return pieces
