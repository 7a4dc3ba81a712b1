"""Refuses a small file that declares so many nodes or rows that they would fill the memory."""

from __future__ import annotations

from .layout import Options
from .limits import BLOCK_BYTES, DECLARED_NODES_FREE, DECLARED_ROWS_FREE, DECLARED_ROWS_PER_BYTE
from .sources import File, unpacked


def _refusal(file: File, line: int | None, count: int, noun: str) -> Exception:
    return file.error(
        line,
        f"this declares {count:,} {noun}, far more than its size accounts for, and each takes memory. If the "
        f"number is right, pass max_declared={count}",
    )


def check_declared_nodes(file: File, line: int, count: int, options: Options, cost: int = 1) -> None:
    """A node that a text mentions takes at least a byte of it. `cost` is its relative memory."""
    if count <= options.max_declared:
        return
    unexplained = count - DECLARED_NODES_FREE // cost
    if unexplained <= (0 if file.compression else file.size):
        return
    if file.compression:
        with unpacked(file) as stream:
            while unexplained > 0 and (chunk := stream.read(BLOCK_BYTES)):
                unexplained -= len(chunk)
    if unexplained > 0:
        raise _refusal(file, line, count, "nodes")


def check_declared_rows(file: File, count: int, options: Options) -> None:
    """Parquet needs only a few bytes for any number of equal rows."""
    size = file.size if file.content is None else len(file.content)
    if count > max(options.max_declared, DECLARED_ROWS_FREE + DECLARED_ROWS_PER_BYTE * size):
        raise _refusal(file, None, count, "rows")
