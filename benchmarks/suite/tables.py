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
    titles = ["", "Isthmus", *(peers if is_wide else ["peer", "its figure"]), "goal"]
    titles = [title for title in titles if any(line.get(title) for line in lines)]
    body = [[line.get(title) or ("" if title == "goal" else "-") for title in titles] for line in lines]
    heading, *rest = (f"| {' | '.join(cells)} |" for cells in [titles, *body])
    return "\n".join([heading, "|---" * len(titles) + "|", *rest])


def _line(group: list[Row], *, is_wide: bool) -> Line:
    first = group[0]
    ours = "" if first.ours is None else f"{number(first.ours)} {first.unit}".rstrip()
    goals = dict.fromkeys(goal for row in group for goal in _goals(row, names_peer=len(group) > 1))
    line = {"": first.what, "Isthmus": ours, "goal": "; ".join(goals)}
    for row in group:
        if row.peer:
            figure = "" if row.theirs is None else number(row.theirs)
            theirs = f"{figure} ({times(row.ratio)})".lstrip() if row.ratio else figure
            line |= {row.peer: theirs} if is_wide else {"peer": row.peer, "its figure": theirs}
    return line


def _goals(row: Row, *, names_peer: bool) -> list[str]:
    goals = []
    if row.goal is not None and row.ratio is not None:
        goals.append((f"{row.goal:g}x" + (f" {row.peer}" if names_peer else ""), row.ratio >= row.goal))
    if row.limit is not None and row.ours is not None:
        goals.append((f"at most {row.limit:,g}", row.ours <= row.limit))
    return [goal if is_met else f"{goal}: **missed**" for goal, is_met in goals]
