"""The ratios that have a goal, as bars on a logarithmic axis in SVG."""

from __future__ import annotations

import math
from collections.abc import Callable
from html import escape

from ..rows import Row, times

WIDTH, LINE, MARGIN = 900, 17, 14
#: Where the axis begins and ends. The labels are to its left, and the ratios to its right.
LEFT, RIGHT = 480, 780
#: Where the legend ends, and the bars begin.
TOP = 66
#: People who are colour-blind can tell the first two apart.
MET, MISSED, INK, GRID = "#0072b2", "#d55e00", "#1f2328", "#d0d7de"


def chart(groups: dict[str, list[Row]]) -> str:
    """The rows of each title. The chart has a background of its own, so a dark page can show it too."""
    groups = {title: shown for title, rows in groups.items() if (shown := list(filter(_is_shown, rows)))}
    ends = [
        math.log10(one) for rows in groups.values() for row in rows for one in (row.ratio, row.goal) if one
    ]
    low, high = min([-1.0, *ends]) - 0.1, max([1.0, *ends]) + 0.1
    bottom = TOP + LINE * sum(len(rows) + 1 for rows in groups.values()) + 6
    height = bottom + LINE + MARGIN

    def position(ratio: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * (math.log10(ratio) - low) / (high - low), 1)

    shapes = [f'<rect width="{WIDTH}" height="{height}" rx="6" fill="#fff"/>', *_legend()]
    for power in range(math.ceil(low), math.floor(high) + 1):
        x, label = position(10**power), f"{10**power:,g}x"
        shapes.append(f'<path d="M{x} {TOP}V{bottom}" stroke="{GRID if power else INK}"/>')
        shapes += [_text(x, y, label, anchor="middle") for y in (TOP - 6, bottom + LINE - 2)]
    y = TOP
    for title, rows in groups.items():
        y += LINE
        shapes.append(_text(MARGIN, y, title, weight="bold"))
        for row in rows:
            y += LINE
            shapes += _bar(row, y, position)
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" '
            f'height="{height}" font-family="Helvetica, Arial, sans-serif" font-size="12" fill="{INK}">',
            "<title>How many times better Isthmus is than its peers, with the goals</title>",
            *shapes,
            "</svg>\n",
        ]
    )


def _is_shown(row: Row) -> bool:
    return bool(row.goal and row.ratio)


def _legend() -> list[str]:
    y = MARGIN + 12
    return [
        _text(MARGIN, y, "How many times better Isthmus is than a peer", weight="bold"),
        f'<path d="M{LEFT} {y - 4}h20" stroke="{MET}" stroke-width="9"/>',
        _text(LEFT + 26, y, "goal met"),
        f'<path d="M{LEFT + 100} {y - 4}h20" stroke="{MISSED}" stroke-width="9"/>',
        _text(LEFT + 126, y, "goal missed"),
        _goal(LEFT + 226, y),
        _text(LEFT + 236, y, "goal"),
    ]


def _bar(row: Row, y: int, position: Callable[[float], float]) -> list[str]:
    assert row.ratio is not None
    assert row.goal is not None
    is_met = row.ratio >= row.goal
    colour = MET if is_met else MISSED
    return [
        # It leads the eye from the label to the bar.
        f'<path d="M{MARGIN + 10} {y + 4.5}H{WIDTH - MARGIN}" stroke="{GRID}" stroke-width="0.4"/>',
        _text(MARGIN + 10, y, f"{row.what}, beside {row.peer}".replace("`", "")),
        f'<path d="M{position(1)} {y - 4}H{position(row.ratio)}" stroke="{colour}" stroke-width="9"/>',
        _goal(position(row.goal), y),
        _text(RIGHT + 44, y, times(row.ratio), anchor="end"),
        *([] if is_met else [_text(RIGHT + 52, y, "missed", colour=MISSED, weight="bold")]),
    ]


def _goal(x: float, y: int) -> str:
    return f'<path d="M{x} {y - 10}l4 6l-4 6l-4 -6z" stroke="#fff"/>'


def _text(x: float, y: float, text: str, anchor: str = "", weight: str = "", colour: str = "") -> str:
    given = {"text-anchor": anchor, "font-weight": weight, "fill": colour}
    attributes = "".join(f' {name}="{value}"' for name, value in given.items() if value)
    return f'<text x="{x}" y="{y}"{attributes}>{escape(text)}</text>'
