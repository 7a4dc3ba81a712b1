"""Reads hypergraphs from files. The layout of a table is found as for a list of edges."""

from __future__ import annotations

import contextlib
import csv
import itertools
import lzma
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from .._data import Counts
from .._files.columns import Wanted, shown
from .._files.layout import NUMBER, Layout, Options
from .._files.limits import SAMPLE_ROWS, TITLE_ROWS_MAX
from .._files.sample import PADDING, first_lines, is_remark, reader
from .._files.sources import File, blocks, lines_of, open_raw
from .._files.tables import layout_of_table, unclear_comment
from .._files.typed import BadValue
from .._files.words import ids_in, texts_of, weights_in
from .._ids import column
from . import hif, limits, tables
from .data import HypergraphData, assemble
from .tables import INTEGER_MARK, NAMES, Roles

TEXT_OPTIONS: Final = ("header", "delimiter", "comments", "skip", "quotes", "decimal", "encoding", "ids")
#: An attribute is a number only if nothing is lost by that, unlike with `007`.
_NUMBERS: Final = {
    r"^(0|-?[1-9][0-9]*)$": pa.int64(),
    r"^-?(0|[1-9][0-9]{0,14})(\.[0-9]+([eE][+-]?[0-9]{1,2})?)?$": pa.float64(),
}


def read_hif(file: File) -> HypergraphData:
    """The hypergraph of a HIF file."""
    if file.is_parquet:
        raise file.error(None, "this is Parquet, not JSON. Read it with from_incidences")
    # `blocks` limits the length of a line, and a document is often a single one.
    with open_raw(file) as raw:
        content = raw.read()
    try:
        if file.compression == "xz":
            content = lzma.decompress(content)
        elif file.compression:
            content = pa.CompressedInputStream(pa.BufferReader(content), file.compression).read()
    except (OSError, lzma.LZMAError) as error:
        raise file.error(None, f"the {file.compression} data is damaged or cut off: {error}") from None
    return hif.parse(content, file.name)


def _layout(file: File, roles: Roles, options: Options) -> Layout:
    lines = first_lines(file, options)
    if not lines:
        raise file.error(None, "the file is empty")
    if re.match(r'\s*\{\s*("|\}|$)', lines[0].text):
        raise file.error(None, "this is JSON, not a table. Read it with read_hif")
    edge, node = roles.edge, roles.node
    for line in lines[:TITLE_ROWS_MAX]:
        words = re.findall(r"\w+", line.text.casefold())
        found = [next((name for name in NAMES[role] if name in words), None) for role in ("edge", "node")]
        edge, node = found[0] if roles.edge is None else edge, found[1] if roles.node is None else node
        if edge is not None and node is not None:
            wanted = Wanted(edge, node, roles.weight)
            return layout_of_table(file, lines, replace(options, wanted=wanted))
    raise file.error(
        lines[0].number,
        "it is not clear which columns hold the incidences. Give edge= and node=, as names or positions",
    )


def _rows(layout: Layout) -> Iterator[tuple[int, list[str]]]:
    """The rows below the header, each with its line."""
    file, filled = layout.file, layout.filled
    texts = itertools.chain.from_iterable(map(lines_of, blocks(file)))
    rows = reader(itertools.islice(texts, layout.skip, None), layout.delimiter, layout.quotes, strict=True)
    header, end = list(layout.names or ()), layout.skip
    try:
        for raw in rows:
            line, end = end + 1, layout.skip + rows.line_num  # type: ignore[attr-defined]
            cells = [cell.strip(PADDING) for cell in raw]
            if not any(cells) or cells[:filled] == header:
                continue
            fits = len(cells) >= filled and not any(cells[filled:])
            if is_remark(cells[0], layout.comments):
                if fits and layout.comments is None and all(cells[end] for end in layout.columns[:2]):
                    raise file.error(line, unclear_comment(layout.delimiter.join(cells)))
            elif fits:
                yield line, cells
            else:
                raise file.error(line, f"{shown(layout.delimiter.join(raw))} does not have {filled} fields")
    except csv.Error as error:
        raise file.error(end + 1, f"the quotes of this row are wrong ({error})") from None


def _texts(layout: Layout) -> tuple[Counts, list[pa.Array]]:
    """The line of each row, and the columns. An empty field is null."""
    rows, lines = _rows(layout), [np.empty(0, np.int64)]
    parts: list[list[pa.Array]] = [[] for _ in range(layout.filled)]
    while batch := list(itertools.islice(rows, limits.ROWS_PER_BATCH)):
        lines.append(np.array([line for line, _ in batch], np.int64))
        for place, part in enumerate(parts):
            part.append(texts_of([cells[place].encode(errors="surrogateescape") for _, cells in batch]))
    whole = [pa.concat_arrays(part or [texts_of([])]) for part in parts]
    given = [pc.binary_length(texts).to_numpy() > 0 for texts in whole]
    return np.concatenate(lines), [
        texts.take(column(np.arange(len(texts)), is_given))
        for texts, is_given in zip(whole, given, strict=True)
    ]


def _ids(texts: pa.Array, role: str, layout: Layout) -> pa.Array:
    """Unlike the two ends of a graph's edges, edges and nodes may have different kinds of ids."""
    sample = [value.decode("latin-1") for value in texts[:SAMPLE_ROWS].view(pa.large_binary()).to_pylist()]
    numbers = [NUMBER.fullmatch(cell) is not None for cell in sample]
    kind = None if layout.ids == "integer" and not any(numbers) else layout.ids
    return ids_in(texts, role, replace(layout, ids=kind, has_numbers=all(numbers)))


def _typed(texts: pa.Array, role: str | None, layout: Layout) -> pa.Array:
    """The values that a column of texts means. Without a role, it is an attribute."""
    is_given = texts.is_valid().to_numpy(zero_copy_only=False)
    values = texts.drop_null()
    if not len(values):
        return texts
    try:
        if role in {"edge", "node"}:
            values = _ids(values, role, layout)
        elif role == "weight":
            values = column(weights_in(values, layout.decimal))
        else:
            _check_encoding(values)
    except BadValue as error:
        raise BadValue(int(np.flatnonzero(is_given)[error.row or 0]), error.cause) from None
    for pattern, kind in _NUMBERS.items() if role is None else ():
        if pc.all(pc.match_substring_regex(values, pattern)).as_py():
            with contextlib.suppress(pa.ArrowInvalid):
                values = values.cast(kind)
            break
    return values.take(column(np.cumsum(is_given) - 1, is_given))


def _check_encoding(texts: pa.Array) -> None:
    try:
        texts.validate(full=True)
    except pa.ArrowInvalid:
        for row, value in enumerate(texts.view(pa.large_binary()).to_pylist()):
            if value.decode(errors="replace").encode() != value:
                advice = 'Pass the encoding, such as encoding="cp1252"'
                raise BadValue(row, f"{shown(value)[1:]} is not UTF-8. {advice}") from None


def _read_text(file: File, roles: Roles, options: Options) -> HypergraphData:
    layout = _layout(file, roles, options)
    # Columns without names are no attributes.
    names = list(layout.names or [""] * layout.filled)
    try:
        chosen, further = tables.chosen_columns(roles, names)
    except ValueError as error:
        raise file.error(layout.skip or None, str(error)) from None
    lines, columns = _texts(layout)
    try:
        for role, place in (*chosen.items(), *((None, place) for place in further)):
            is_marked = role is not None and role + INTEGER_MARK in chosen
            if role is not None or place not in chosen.values():
                columns[place] = _typed(
                    columns[place], role, replace(layout, ids="text") if is_marked else layout
                )
        return assemble(*tables.records_of(names, columns, {}, roles))
    except BadValue as error:
        raise file.error(None if error.row is None else int(lines[error.row]), error.cause) from None


def _read_parquet(file: File, roles: Roles) -> HypergraphData:
    import pyarrow.parquet as pq

    with open_raw(file) as raw:
        try:
            table = pq.ParquetFile(raw, page_checksum_verification=True).read(use_threads=False)
        except (pa.ArrowException, OSError) as error:
            raise file.error(None, f"the Parquet data is damaged or cut off: {error}") from None
    try:
        return assemble(*tables.records_of(*tables.columns_of(table), roles))
    except BadValue as error:
        raise file.error(None if error.row is None else error.row + 1, error.cause) from None
    except ValueError as error:
        raise file.error(None, str(error)) from None


def read_table(file: File, roles: Roles, options: Options) -> HypergraphData:
    """The hypergraph of a table in text or in Parquet."""
    return _read_parquet(file, roles) if file.is_parquet else _read_text(file, roles, options)
