"""Rows as Markdown tables."""

from __future__ import annotations

from ..rows import Row, number, times

#: The cells of a line, by the titles of their columns.
Line = dict[str, str]


def table(rows: list[Row]) -> str:
    """A column for each peer if a figure has several, and otherwise one column that names the peer."""
    groups: dict[str, list[Row]] = {}
    for row in rows:
        groups.setdefault(row.what, []).append(row)
    peers = list(dict.fromkeys(row.peer for row in rows if row.peer))
    is_wide = len(peers) == 1 or any(len(group) > 1 for group in groups.values())
    lines = [_line(group, is_wide=is_wide) for group in groups.values()]
    titles = ["", "Isthmus", *(peers if is_wide else ["peer", "its figure"])]
    titles = [title for title in titles if any(line.get(title) for line in lines)]
    return markdown(titles, [[line.get(title) or "-" for title in titles] for line in lines])


def markdown(titles: list[str], body: list[list[str]]) -> str:
    """A table of these cells."""
    heading, *rest = (f"| {' | '.join(cells)} |" for cells in [titles, *body])
    return "\n".join([heading, "|---" * len(titles) + "|", *rest])


def figures(row: Row) -> tuple[str, str]:
    """The figure of Isthmus with its unit, and that of the peer with the ratio."""
    ours = "" if row.ours is None else f"{number(row.ours)} {row.unit}".rstrip()
    theirs = "" if row.theirs is None else number(row.theirs)
    return ours, f"{theirs} ({times(row.ratio)})" if row.ratio else theirs


def _line(group: list[Row], *, is_wide: bool) -> Line:
    line = {"": group[0].what}
    for row in group:
        line["Isthmus"], theirs = figures(row)
        if row.peer:
            line |= {row.peer: theirs} if is_wide else {"peer": row.peer, "its figure": theirs}
    return line
