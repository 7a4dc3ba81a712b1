"""An MkDocs hook that draws the manual's Mermaid diagrams as SVG, so that the site needs no script for them.

A forge draws the same blocks itself. Here the boxes stand in one column, in the order in which their arrows
are listed. Arrows that lead down are on the right, and those that lead up on the left. Their labels go into a
table, where dozens of them can still be read. docs/style.css has the colours.
"""

from __future__ import annotations

import re
from html import escape
from typing import NamedTuple

DIAGRAM = re.compile(r"^```mermaid\n(.*?)^```$", re.MULTILINE | re.DOTALL)
KINDS = ("flowchart TD", "stateDiagram-v2")
LINE = re.compile(
    r'(?P<name>\w+|\[\*\])(?:\["(?P<title>[^"]+)"\])?'
    r"(?: --> (?P<targets>\w+(?: & \w+)*|\[\*\])(?:: (?P<label>.+))?)?"
)
#: Mermaid has one name for both ends of a state diagram.
ENDS, START, END = "[*]", "(start)", "(end)"

# All lengths are pixels. A character is a little wider than the average one, so that a title fits its box.
_CHARACTER, _BOX, _ROW, _BULGE, _MARGIN = 7.2, 32, 52, 22, 6


class Arrow(NamedTuple):
    """From one box to another, by their names."""

    source: str
    target: str
    label: str | None


def on_page_markdown(markdown: str, **_: object) -> str:
    """Raises `ValueError` if a diagram uses more of Mermaid than is drawn here."""
    return DIAGRAM.sub(lambda block: _figure(*_parse(block[1])), markdown)


def _parse(text: str) -> tuple[dict[str, str], list[Arrow]]:
    """The titles of the boxes by their names, and the arrows."""
    kind, *lines = (line.strip() for line in text.splitlines())
    if kind not in KINDS:
        raise ValueError(f"The site draws only {' and '.join(KINDS)}, not {kind!r}.")
    titles: dict[str, str] = {}
    arrows = []
    for line in lines:
        if not (found := LINE.fullmatch(line)):
            raise ValueError(f'The site cannot draw {line!r}. Write A["title"] --> B & C, or A --> B: label.')
        name = found["name"].replace(ENDS, START)
        titles[name] = found["title"] or titles.get(name, name)
        targets = found["targets"].replace(ENDS, END).split(" & ") if found["targets"] else []
        arrows += [Arrow(name, target, found["label"]) for target in targets]
    return titles | {arrow.target: arrow.target for arrow in arrows if arrow.target not in titles}, arrows


def _figure(titles: dict[str, str], arrows: list[Arrow]) -> str:
    rows = [f"| {arrow.source} | {arrow.target} | {arrow.label} |" for arrow in arrows if arrow.label]
    table = "\n".join(["| from | to | when |", "|---|---|---|", *rows]) if rows else ""
    return f'<div class="diagram">{_svg(titles, arrows)}</div>\n\n{table}'


def _svg(titles: dict[str, str], arrows: list[Arrow]) -> str:
    rows = {name: row for row, name in enumerate(titles)}
    half = round(_CHARACTER * max(map(len, titles.values())) / 2) + 2 * _MARGIN
    shapes = [
        f'<rect x="{-half}" y="{row * _ROW}" width="{2 * half}" height="{_BOX}" rx="6"/>'
        f'<text y="{row * _ROW + _BOX // 2}">{escape(titles[name])}</text>'
        for name, row in rows.items()
    ]
    spans = [rows[arrow.target] - rows[arrow.source] for arrow in arrows]
    for arrow, span in zip(arrows, spans, strict=True):
        tip = escape(f"{arrow.source} to {arrow.target}" + (f": {arrow.label}" if arrow.label else ""))
        shapes.append(f'<path d="{_path(rows[arrow.source], span, half)}"><title>{tip}</title></path>')
    left, right = (half + _MARGIN + _BULGE * max([0, *(side * span for span in spans)]) for side in (-1, 1))
    width, height = left + right, (len(rows) - 1) * _ROW + _BOX + 2 * _MARGIN
    return (
        f'<svg width="{width}" viewBox="{-left} {-_MARGIN} {width} {height}">'
        '<marker id="arrowhead" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" '
        f'orient="auto"><polygon points="0,0 8,4 0,8"/></marker>{"".join(shapes)}</svg>'
    )


def _path(row: int, span: int, half: int) -> str:
    """A straight line to the next box, and otherwise an arc that is the wider the further it leads."""
    if span == 1:
        return f"M0 {row * _ROW + _BOX}V{(row + 1) * _ROW}"
    side = 1 if span > 0 else -1
    # Arrows leave and reach a box at different heights, so that a head belongs to no arrow that leaves.
    start, end = row * _ROW + _BOX // 2 + side * _MARGIN, (row + span) * _ROW + _BOX // 2 - side * _MARGIN
    edge, far = side * half, side * half + _BULGE * span * 4 // 3
    return f"M{edge} {start}C{far} {start} {far} {end} {edge} {end}"
