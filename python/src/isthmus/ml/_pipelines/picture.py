"""Draws the graph of a run as SVG, from top to bottom."""

from __future__ import annotations

from dataclasses import dataclass, field
from html import escape
from typing import Final

from .records import StepRecord
from .table import shown

#: In pixels. The font has a fixed width, so the size of a text is known without measuring it.
_CHARACTER, _LINE, _PADDING, _GAP = 7.3, 16, 10, 32
#: Between rows, where edges bend; and the straight end of an edge, which has the arrow.
_ROW_GAP, _TIP = 48, 9
_FILLS: Final = {
    "computed": "#d3f0d8",
    "cached": "#dbe9fb",
    "failed": "#fbd9d7",
    "running": "#fdf0c2",
    "stopped": "#fdf0c2",
}
_ARROW: Final = (
    '<marker id="isthmus-arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" '
    'orient="auto"><path d="M0 0L8 4L0 8z" fill="#555"/></marker>'
)


@dataclass(eq=False)
class _Box:
    """A step, or without one the place where an edge passes a row, so that it crosses no step."""

    step: StepRecord | None
    above: list[_Box]
    lines: list[str] = field(default_factory=list)
    #: Its middle, its top, and its height.
    x: float = 0
    y: float = 0
    height: float = 0

    @property
    def width(self) -> float:
        return max(map(len, self.lines)) * _CHARACTER + 2 * _PADDING if self.lines else 0


def draw(captions: list[str], steps: list[StepRecord]) -> str:
    """`steps` are in an order in which each follows its inputs."""
    rows = _rows(steps)
    widths = [sum(box.width + _GAP for box in row) for row in rows]
    width = max([*widths, *(len(line) * _CHARACTER + _GAP for line in captions)])
    y = float(len(captions) * _LINE + _GAP)
    for row, used in zip(rows, widths, strict=True):
        # Below the middle of their inputs, few edges cross.
        row.sort(key=lambda box: sum(one.x for one in box.above) / max(len(box.above), 1))
        x, height = (width - used) / 2, max(len(box.lines) for box in row) * _LINE + 2 * _PADDING
        for box in row:
            box.x, box.y, box.height = x + (box.width + _GAP) / 2, y, height
            x += box.width + _GAP
        y += height + _ROW_GAP
    y -= _ROW_GAP - _GAP / 2
    boxes = [box for row in rows for box in row]
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width:.0f}" height="{y:.0f}" '
        f'viewBox="0 0 {width:.0f} {y:.0f}" font-family="monospace" font-size="12">',
        f'<defs>{_ARROW}</defs><rect width="100%" height="100%" fill="white"/>',
        *_texts(captions, _GAP / 2, _PADDING, "start"),
        *(_edge(above, box) for box in boxes for above in box.above),
        *(_shape(box, box.step) for box in boxes if box.step is not None),
    ]
    return "\n".join([*parts, "</svg>\n"])


def _rows(steps: list[StepRecord]) -> list[list[_Box]]:
    rows: list[list[_Box]] = []
    depths: dict[str, int] = {}
    #: For each step its own box, followed by the places of its edge in the rows below.
    trails: dict[str, list[_Box]] = {}
    for step in steps:
        depth = depths[step.name] = max((depths[name] + 1 for name in step.inputs), default=0)
        rows += [[] for _ in range(len(rows), depth + 1)]
        for name in step.inputs:
            trail = trails[name]
            for row in range(depths[name] + len(trail), depth):
                trail.append(_Box(None, [trail[-1]]))
                rows[row].append(trail[-1])
        above = [trails[name][depth - depths[name] - 1] for name in step.inputs]
        trails[step.name] = [_Box(step, above, _lines(step))]
        rows[depth].append(trails[step.name][0])
    return rows


def _lines(step: StepRecord) -> list[str]:
    time = "" if step.seconds is None else f", {step.seconds:.3f} s"
    place = [one for one in (step.language, step.backend) if one not in {"python", "native", ""}]
    lines = [step.name + "".join(f" ({one})" for one in place), step.status + time, step.detail]
    lines += [f"{name} = {shown(value)}" for name, value in step.metrics.items()]
    return [shown(line) for line in lines if line]


def _texts(lines: list[str], x: float, y: float, anchor: str) -> list[str]:
    return [
        f'<text x="{x:.0f}" y="{y + 12 + number * _LINE:.0f}" text-anchor="{anchor}" '
        f'font-weight="{"normal" if number else "bold"}">{escape(line)}</text>'
        for number, line in enumerate(lines)
    ]


def _edge(above: _Box, box: _Box) -> str:
    # Each input has its own place on the step, in the order in which they arrive.
    place = sorted(box.above, key=lambda one: one.x).index(above) + 1
    x = box.x + box.width * (place / (len(box.above) + 1) - 0.5)
    start, end = above.y + above.height, box.y - _TIP
    middle = (start + end) / 2
    bend = f"{above.x:.0f} {middle:.0f} {x:.0f} {middle:.0f} {x:.0f} {end:.0f}"
    path = f"M{above.x:.0f} {start:.0f}C{bend}v{_TIP}"
    if box.step is None:
        return f'<path d="{path}v{box.height:.0f}" fill="none" stroke="#555"/>'
    return f'<path d="{path}" fill="none" stroke="#555" marker-end="url(#isthmus-arrow)"/>'


def _shape(box: _Box, step: StepRecord) -> str:
    outline = (
        f'<rect x="{box.x - box.width / 2:.0f}" y="{box.y:.0f}" width="{box.width:.0f}" '
        f'height="{box.height:.0f}" rx="6" fill="{_FILLS.get(step.status, "#eee")}" stroke="#555"/>'
    )
    top = box.y + (box.height - len(box.lines) * _LINE) / 2
    return "\n".join(['<g class="step">', outline, *_texts(box.lines, box.x, top, "middle"), "</g>"])
