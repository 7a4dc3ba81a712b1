"""Reads a file of nodes: an id in each line, or a table whose other columns are attributes.

Unlike with edges, there is something to compare with: a field that is an end of an edge is an id.
"""

from __future__ import annotations

import re
from dataclasses import replace

import pyarrow as pa

from isthmus_bridge.runtime.files.listing import Found

from .._notes import Note
from .columns import Columns, known_ends, listed, positions, shown
from .formats import format_of
from .headers import are_numbers, title_count, title_notes
from .layout import BLANKS, INTEGER, MARKS, NUMBER, Layout, Options
from .limits import SAMPLE_ROWS, TITLE_ROWS_MAX
from .node_frames import given_nodes
from .nodes import NodeTable, id_column, is_id_name, is_usual_name, without_repeats
from .parquet import whole_table
from .records import attribute_in, named_table, texts_in
from .sample import (
    DELIMITERS,
    Line,
    Row,
    commonest,
    delimiter_of,
    first_lines,
    is_remark,
    said_delimiter,
    split,
)
from .sources import File, examine
from .strays import stray_notes
from .tables import with_ids
from .typed import BadValue, first_true
from .words import ids_in


def _named_header(rows: list[Row], options: Options, ends: set[str]) -> int | None:
    """The row above all ids that has the name which the user has given, or a usual one."""
    given, filled = options.node_id, commonest(row.filled for row in rows) if rows else 0
    for place, row in enumerate(rows[:TITLE_ROWS_MAX]):
        if isinstance(given, str) and positions(given, row.cells):
            return place
        if row.cells[0] in ends or NUMBER.fullmatch(row.cells[0]):
            break
        usual = {cell for cell in row.cells if is_usual_name(cell)} - ends
        # In a list such as "Node A", "Node B", the word is part of each id.
        is_prefix = len(rows) > 1 and all(other.cells[0] == row.cells[0] for other in rows)
        if row.filled >= filled - 1 and usual and not is_prefix:
            return place
    return None


def _rows(file: File, lines: list[Line], options: Options, ends: set[str]) -> tuple[str, list[Row]]:
    """The delimiter, and the first rows. Ids that are alone in their lines may contain any but a comma."""
    given = options.delimiter
    if file.delimiter or (given and given != BLANKS and all(given in line.text for line in lines[-2:])):
        return delimiter_of(file, lines, options)
    alone = ",", split(lines, ",", options.quotes)
    for one in DELIMITERS:
        if one == BLANKS and any(len(row.cells) == 1 and row.cells[0] in ends for row in alone[1]):
            return alone
        rows = split(lines, one, options.quotes)
        place = _named_header(rows, options, ends)
        names = [] if place is None else rows[place].cells
        is_one_name = one == BLANKS and is_usual_name(" ".join(names))
        if names[1:] and not is_one_name and any(row.cells[1:] for row in rows[-2:]):
            return one, rows
    one, rows = delimiter_of(file, lines, replace(options, delimiter=None, header=False))
    if not rows or commonest(len(row.cells) for row in rows) == 1:
        return alone
    has_ids = 2 * sum(row.cells[0] in ends for row in rows) > len(rows)
    if one == BLANKS and not (has_ids or (are_numbers(rows, 0) and all(map(INTEGER.fullmatch, ends)))):
        return alone
    return one, rows


def _has_header(rows: list[Row], options: Options, ends: set[str]) -> bool | None:
    """For a first row without a usual name. None if the rows do not show it."""
    first, body = rows[0].cells, rows[1:]
    if isinstance(options.node_id, str) or not first[0]:
        return True
    if first[0] in ends or NUMBER.fullmatch(first[0]) or (rows[0].filled == 1 and options.ids == "text"):
        return False
    words = [at for at, cell in enumerate(first) if cell and cell not in MARKS and not NUMBER.fullmatch(cell)]
    if any(first[at] in ends for at in words):
        return False
    if any(are_numbers(body, at) for at in words):
        return True
    recurs = any(row.cells != first and row.cells[at : at + 1] == [first[at]] for row in body for at in words)
    is_plain_list = rows[0].filled == 1 and not (body and all(row.cells[0] in ends for row in body))
    return False if recurs or is_plain_list or options.node_id is not None else None


def _layout(file: File, options: Options, ends: set[str], edges_have_header: bool) -> Layout:
    lines = first_lines(file, Options(comments=options.comments))
    if (kind := format_of(file, lines)) not in ("table", "snap"):
        raise file.error(None, f"nodes= takes a list or a table, but this has the format {kind!r}")
    options, lines = said_delimiter(options, lines)
    plain = [line for line in lines if not is_remark(line.text, options.comments)]
    layout = Layout(file, "table", Columns(0, 0, None), comments=options.comments, quotes=options.quotes)
    delimiter, rows = _rows(file, plain, options, ends) if plain else (",", [])
    if not rows:
        return replace(layout, notes=(Note("it has no nodes", False, file.name),))
    # NumPy and others write the names as the last comment.
    above = [Line(number, text.lstrip("#% ")) for number, text in lines if number < plain[0].number][-1:]
    if _named_header(rows, options, ends) is None:
        named = [row for row in split(above, delimiter, options.quotes) if is_id_name(row.cells[0])]
        rows = [row for row in named if row.filled == rows[0].filled] + rows
    notes: list[Note] = []
    has_header: bool | None = True
    if (start := _named_header(rows, options, ends)) is None:
        start = title_count(rows) if commonest(row.filled for row in rows) > 1 else 0
        if (has_header := _has_header(rows[start:], options, ends)) is False:
            start = 0
    first = rows[start]
    if has_header is None:
        has_header = edges_have_header and first.filled > 1 and not any(map(NUMBER.fullmatch, first.cells))
        cause = (
            f"{listed(first.cells)} is taken as {'the header' if has_header else 'a node'}. Pass "
            f"node_id={shown(first.cells[0])} if it is the header, or node_id=0 if it is a node"
        )
        notes.append(Note(cause, True, file.place(first.number)))
    body = rows[start + has_header :]
    names = first.cells[: first.filled] if has_header else None
    if names and body and body[0].filled == len(names) + 1 and dict(plain)[body[0].number].startswith('"1"'):
        names = ["", *names]  # R has counted the rows
    if names and known_ends(names) and not any(map(is_usual_name, names)) and options.node_id is None:
        cause = f"{listed(names)} are the columns of edges. If this is a table of nodes, pass node_id="
        raise file.error(first.number, cause)
    filled = len(names) if names else max(row.filled for row in body)
    if not names and commonest(len(row.cells) for row in body) == 1:
        filled = 1
    layout = replace(
        layout, names=tuple(names) if names else None, skip=first.number - (not has_header), ids=options.ids,
        delimiter=delimiter, width=filled, filled=filled, notes=(*notes, *title_notes(file, rows[:start])),
    )  # fmt: skip
    ids = [row.cells[0] for row in body if row.cells != names and not re.match("[#%]", row.cells[0])]
    return with_ids(layout, ids) if filled == 1 else layout


def _of_text(layout: Layout, options: Options, ends: set[str]) -> NodeTable:
    file, (lines, columns) = layout.file, texts_in(layout)
    notes = [*file.notes, *layout.notes]

    def where(row: int) -> str:
        return f"{file.unit} {lines[row]}"

    try:
        chosen = id_column(layout.names, columns, options.node_id, ends)
        ids = columns[chosen]
        if ids.null_count:
            raise BadValue(first_true(ids.is_null()), "the id of the node is missing")
        layout = with_ids(
            layout, [c.decode("latin-1") for c in ids[:SAMPLE_ROWS].view(pa.large_binary()).to_pylist()]
        )
        ids = ids_in(ids, "node", layout) if len(ids) else ids
        notes += stray_notes([] if layout.ids else [ids], where, file.name)
        last = str(ids[-1].as_py()) if len(ids) else ""
        if re.fullmatch(r"(grand )?(totals?|sum):?", last, re.IGNORECASE) and not (
            layout.ids or last in ends
        ):
            cause = f'{last!r} is taken as a node, but may be a row of sums. Remove it, or pass ids="text"'
            notes.append(Note(cause, True, file.place(int(lines[-1]))))
        named = list(zip(layout.names or [""] * len(columns), columns, strict=True))
        for place, (name, texts) in enumerate(named):
            if place == chosen:
                continue
            if name.encode(errors="replace").decode() != name:
                raise ValueError('the header is not UTF-8. Pass the encoding, such as encoding="cp1252"')
            values, odd = attribute_in(texts, options.decimal, layout.delimiter)
            named[place] = name, values
            if odd is not None:
                cause = (
                    f"the column {shown(name or place)} is kept as texts, because {shown(texts[odd].as_py())}"
                )
                notes.append(Note(f"{cause} is not clearly a number", True, file.place(int(lines[odd]))))
    except BadValue as error:
        raise file.error(int(lines[error.row or 0]), error.cause) from None
    except ValueError as error:
        raise file.error(layout.skip or None, str(error)) from None
    return without_repeats(NodeTable(named_table(ids, named, chosen), notes), where, file.name)


def nodes_in(name: Found, options: Options, ends: set[str], edges_have_header: bool) -> Layout | NodeTable:
    """The table; or the layout of a plain list, which a task reads as if each id were a loop."""
    file = examine(name, options.encoding)
    if file.is_parquet:
        given = given_nodes(whole_table(file, options), options.node_id)
        try:
            return given.table(lambda: ends, lambda row: f"row {row + 1}", file.name)
        except BadValue as error:
            raise file.error(None if error.row is None else error.row + 1, error.cause) from None
        except ValueError as error:
            raise file.error(None, str(error)) from None
    layout = _layout(file, options, ends, edges_have_header)
    is_plain = not layout.filled or (layout.filled == 1 and options.node_id is None)
    return layout if is_plain else _of_text(layout, options, ends)
