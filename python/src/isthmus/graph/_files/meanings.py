"""Says when the first rows of a table may mean something else than what they are read as."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from .._notes import Note
from .columns import known_ends, listed, shown
from .layout import INTEGER, NUMBER, Layout, Options
from .limits import NEIGHBOUR_ROWS_MIN
from .sample import Row
from .sources import File

AS_LISTS: Final = 'If each line has a node and then its neighbours, pass format="adjlist"'
_DATE: Final = re.compile(r"(19|20)\d\d([-/.]\d\d?\b.*)?|\d\d?[-/.]\d\d?[-/.]\d{2,4}\b.*|\d\d?:\d\d.*")
_THOUSANDS: Final = re.compile(r"0|-?[1-9]\d{0,2}(\.\d{3})*")


def _nodes_of(row: Row) -> list[str]:
    """The fields, without the colon or the arrow that may follow the first node."""
    head, *rest = re.split(r":(?=\s|$)|\t-+>| -+>", "\t".join(row.cells), maxsplit=1)
    return [head, *re.findall(r"[^\s,;]+", rest[0])] if rest and "\t" not in head else row.cells


def resembles_lists(rows: list[Row]) -> bool:
    """Whether each row begins with another node, and its later fields are of the kind of its second."""
    top = [name.rstrip("0123456789_. ") for name in rows[0].cells]
    if known_ends(rows[0].cells) == (0, 1) and top[1] not in top[2:]:
        return False
    # The first may be a header.
    body = list(map(_nodes_of, rows[1:]))
    firsts = {cells[0] for cells in body}
    seconds = {cell for cells in body for cell in cells[1:2] if cell}
    later = [cell for cells in body for cell in cells[2:] if cell]
    if len(body) < NEIGHBOUR_ROWS_MIN or len(firsts) < len(body) or not seconds or not later:
        return False
    if 2 * len(set(later)) < min(len(seconds), len(later)):
        return False
    nodes = firsts | seconds
    if all(INTEGER.fullmatch(cell) for cell in (*nodes, *later)):
        least, most = min(map(float, nodes)), max(map(float, nodes))
        return 4 * sum(least <= float(cell) <= most for cell in later) > 3 * len(later)
    # The first rows of a large graph share few nodes, but user7 is of the kind of user12.
    kinds = {re.sub(r"\d+", "0", cell) for cell in nodes if not NUMBER.fullmatch(cell)}
    return 2 * sum(re.sub(r"\d+", "0", cell) in kinds for cell in later) > len(later)


def joined_neighbours(file: File, rows: list[list[str]]) -> Iterator[Note]:
    """Names a field that has several nodes, if many do. Each row has a source and its targets."""
    sources = {cells[0] for cells in rows}
    are_integers = all(map(INTEGER.fullmatch, sources))
    targets = [cell for cells in rows for cell in cells[1:]]
    joined = [
        cell
        for cell in targets
        if (words := re.split(r"\s*[,;|]\s*" if re.search("[,;|]", cell) else r"\s+", cell.strip("[]")))[1:]
        and all(word.strip("'\"") in sources or (are_integers and word.isdecimal()) for word in words)
    ]
    if 4 * len(joined) > len(targets):
        cause = (
            f"{shown(joined[0])} is taken as one node, but may be several. If so, put the same delimiter "
            'between all nodes of a line, and pass format="adjlist". If not, pass ids="text"'
        )
        yield Note(cause, True, file.name)


def _of_weights(layout: Layout, weights: list[str], options: Options) -> Iterator[Note]:
    if not layout.names and options.wanted.weight is None and layout.file.suffix != ".e":
        cause = "the third column has no name, and is taken as the weights. If it is not, pass weight=False"
        yield Note(cause, False, layout.file.name)
    pointed = [cell for cell in weights if "." in cell]
    if options.decimal is None and pointed and all(map(_THOUSANDS.fullmatch, weights)):
        cause = (
            f"the point in the weight {shown(pointed[0])} is taken as a decimal point. If it stands between "
            'thousands, write the file without it. If not, pass decimal="."'
        )
        # Programs that write three decimals do so for each number, and rarely between semicolons.
        yield Note(cause, len(pointed) < len(weights) or layout.delimiter == ";", layout.file.name)


def other_meanings(layout: Layout, rows: list[Row], body: list[Row], options: Options) -> Iterator[Note]:
    """`rows` are all of the sample, and `body` those with edges."""
    file, (source, target, weight) = layout.file, layout.columns
    whole = [row.cells for row in body if len(row.cells) >= layout.filled]
    ends = [[cells[source], cells[target]] for cells in whole]
    has_unused = max(len(_nodes_of(row)) for row in rows) > (2 if weight is None else 3)
    if options.format is None and source == 0 and has_unused and resembles_lists(rows):
        cause = "each line gives only one edge, but its other fields look like nodes too"
        yield Note(f'{cause}. {AS_LISTS}; if it has one edge, format="table"', True, file.name)
    if options.ids is None:
        yield from joined_neighbours(file, ends)
    if weight is not None:
        yield from _of_weights(layout, [cells[weight] for cells in whole], options)
    if not layout.names or options.wanted.source is not None:
        return
    names, ids = [layout.names[source], layout.names[target]], [cell for pair in ends for cell in pair]
    are_letters = all(len(name) == 1 for name in names)
    if options.header is None and are_letters and not all(map(NUMBER.fullmatch, ids)):
        cause = f"{listed(names)} is taken as the header. If it is an edge, pass header=False"
        yield Note(cause, False, file.place(layout.skip))
    is_period = [name.casefold() for name in names] == ["from", "to"] and all(map(_DATE.fullmatch, ids))
    if is_period and ids and layout.filled - (weight is not None) >= 4:
        cause = f"{listed(names)} are taken as the ends of the edges, but look like a period"
        yield Note(f"{cause}. Name the ends with source= and target=", True, file.name)
