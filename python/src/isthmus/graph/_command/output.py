"""Writes the table of nodes, so that a reader sees the old file or the whole new one."""

from __future__ import annotations

import csv
import gzip
import io
import os
import secrets
import shutil
import sys
from typing import IO, Any, Final

import pyarrow as pa
import pyarrow.csv

from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import is_url, shown

_ENDINGS: Final = (".parquet", ".csv", ".tsv", ".csv.gz", ".tsv.gz")


def _is_stream(path: str) -> bool:
    """Whether this is a pipe or a device, which must not be replaced."""
    return path == "-" or (os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path))


def check_output(path: str, inputs: list[str]) -> None:
    """Raise `ValueError` now, and not after the work, if the result cannot be written there."""
    if _is_stream(path):
        return
    path = shown(path)
    folder = os.path.dirname(os.path.realpath(path))
    if os.path.isdir(path) or not path.lower().endswith(_ENDINGS):
        raise ValueError(f"{path}: the output is a file whose name ends with one of {', '.join(_ENDINGS)}")
    if not is_url(path) and (not os.path.isdir(folder) or not os.access(folder, os.W_OK)):
        raise ValueError(f"{path}: the folder {folder} does not exist, or cannot be written to")
    if os.path.realpath(path) in map(os.path.realpath, inputs):
        raise ValueError(f"{path}: the output would replace a file that is read")


def _write(table: pa.Table, name: str, stream: IO[bytes] | Any) -> None:
    if name.endswith(".parquet"):
        import pyarrow.parquet as pq

        pq.write_table(table, stream)
    elif name.endswith(".gz"):
        with gzip.GzipFile("", "wb", 6, stream, 0) as packed:
            _write(table, name.removesuffix(".gz"), packed)
    else:
        delimiter = "\t" if name.endswith(".tsv") else ","
        # Arrow would put quotes around every name, and cannot write lists.
        csv.writer(header := io.StringIO(), delimiter=delimiter, lineterminator="\n").writerow(
            table.column_names
        )
        stream.write(header.getvalue().encode())
        for place, field in enumerate(table.schema):
            if pa.types.is_nested(field.type):
                texts = [None if value is None else str(value) for value in table[place].to_pylist()]
                table = table.set_column(place, field.name, pa.array(texts, pa.large_string()))
        pyarrow.csv.write_csv(
            table, stream, pyarrow.csv.WriteOptions(include_header=False, delimiter=delimiter)
        )


def write(table: pa.Table, path: str) -> None:
    """Write the format that the name says."""
    if _is_stream(path):
        with open(sys.stdout.fileno() if path == "-" else path, "wb", closefd=path != "-") as stream:
            _write(table, path.lower(), stream)
        return
    if is_url(path):
        _write(table, shown(path).lower(), whole := io.BytesIO())
        stores.write(path, whole.getvalue())
        return
    final = os.path.realpath(path)
    partial = os.path.join(os.path.dirname(final), f".isthmus-{secrets.token_hex(8)}.partial")
    try:
        with open(partial, "xb") as stream:
            if os.path.exists(final):
                shutil.copymode(final, partial)
            _write(table, path.lower(), stream)
            stream.flush()
            os.fsync(stream.fileno())
        os.replace(partial, final)
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), path) from None
    finally:
        if os.path.exists(partial):
            os.unlink(partial)
