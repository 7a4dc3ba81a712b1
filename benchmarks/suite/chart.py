"""The chart of the README: how many times better or worse Isthmus is than its peers, as SVG."""

from __future__ import annotations

import math
from html import escape

from ..rows import Row, number, times
from .record import Record
from .summary import verdict

_POOL, _FASTAPI, _EMPTY = "ProcessPoolExecutor", "FastAPI, bare socket", "submit each, gather all"
_SHUFFLE = "shuffle of 2 GB over 4 workers"
#: By heading, the bars: a title, and the part, the row and the peer. Each group also has a case that does
#: not favour Isthmus.
BARS = {
    "Swift calls Python": [
        ("many calls at once", "swift_calls", "many calls at once", _FASTAPI),
        ("a method of an object", "swift_calls", "a call on a handle", _FASTAPI),
        ("one task at a time", "swift_calls", "one call at a time", _FASTAPI),
    ],
    "A model behind HTTP": [
        ("4 callers", "serving", "six layers, 4 callers: rate", "mosec"),
        ("32 callers", "serving", "six layers, 32 callers: rate", "mosec"),
        ("128 callers", "serving", "overload of six layers: best rate", "mosec"),
    ],
    "Python tasks": [
        *(("empty tasks", "tasks", _EMPTY, peer) for peer in ("Dask", "Celery", "Ray", _POOL)),
        ("tasks of 10 ms", "overhead", "tasks of 10 ms, `submit`: rate", _POOL),
        ("start to first result", "tasks", "start to first result", _POOL),
    ],
    "A shuffle of 2 GB": [
        ("in shared memory", "transfers", f"{_SHUFFLE}, one machine", "Ray"),
        ("over TCP; only Isthmus encrypts", "transfers", f"{_SHUFFLE}, TCP", "Dask"),
    ],
}

# All lengths are pixels. The width is that of a README on a forge, so that the text is not scaled.
_WIDTH, _MARGIN, _TOP, _LINE, _GAP = 840, 16, 62, 19, 7
_PEERS, _THEIRS, _OURS = 226, 442, 548
#: The bars lie between these, which leaves room for the ratio at the end of the longest.
_LEFT, _RIGHT = 564, 790

# The chart has a background of its own, because a page's colours need not be those of the reader's system.
_STYLE = """
svg { --back: #fff; --text: #1c2430; --soft: #59626e; --line: #d9dde3;
  --faster: #0d9488; --equal: #8a929e; --slower: #d9622b }
@media (prefers-color-scheme: dark) { svg { --back: #161b22; --text: #e6edf3; --soft: #a3adb8;
  --line: #363d47; --faster: #2dd4bf; --slower: #fb923c } }
text { font: 13px Helvetica, Arial, sans-serif; fill: var(--text, #1c2430) }
.bold { font-weight: 600 } .soft { fill: var(--soft, #59626e) } .end { text-anchor: end }
.middle { text-anchor: middle } path { stroke: var(--line, #d9dde3) }
.back { fill: var(--back, #fff); stroke: var(--line, #d9dde3) } .Faster { fill: var(--faster, #0d9488) }
.Equal { fill: var(--equal, #8a929e) } .Slower { fill: var(--slower, #d9622b) }
"""


def bars(record: Record) -> dict[str, list[tuple[str, Row, float]]]:
    """By heading, the title, the row and the ratio of each bar that has been measured."""
    rows = {(part, row.what, row.peer): row for part, result in record.items() for row in result.rows}
    groups: dict[str, list[tuple[str, Row, float]]] = {}
    for heading, cases in BARS.items():
        for title, part, what, peer in cases:
            if (row := rows.get((part, what, peer))) and row.ratio:
                groups.setdefault(heading, []).append((title, row, row.ratio))
    return groups


def chart(record: Record) -> str:
    """The scale is logarithmic, so that half the speed is as long a bar as twice the speed."""
    groups = bars(record)
    # The scale always shows both sides, also if Isthmus is ahead everywhere.
    ratios = [0.5, 2, *(ratio for group in groups.values() for _, _, ratio in group)]
    decade = (_RIGHT - _LEFT) / math.log10(max(ratios) / min(ratios))
    level = _LEFT - decade * math.log10(min(ratios))
    body, y = [], _TOP
    for heading, group in groups.items():
        body.append(_text(_MARGIN, y, heading, "bold"))
        for title, row, ratio in group:
            y += _LINE
            body += _bar(y, title, row, ratio, level, level + decade * math.log10(ratio))
        y += _LINE + _GAP
    height, axis = y - _GAP, []
    for power in range(math.ceil(math.log10(min(ratios))), math.floor(math.log10(max(ratios))) + 1):
        x = level + decade * power
        axis.append(f'<path d="M{x:.1f} {_TOP - 12}V{height - 12}"/>')
        axis.append(_text(x, _TOP - 18, f"{10**power:g}x" if power else "equal", "soft middle"))
    return _document(height, [*axis, *body])


def _bar(y: int, title: str, row: Row, ratio: float, level: float, end: float) -> list[str]:
    # A ratio of 1 is still a mark.
    left, length = min(level, end), max(abs(end - level), 1.5)
    return [
        _text(_MARGIN + 10, y, title),
        _text(_PEERS, y, row.peer, "soft"),
        _text(_THEIRS, y, f"{number(row.theirs)} {row.unit}", "soft end"),
        _text(_OURS, y, f"{number(row.ours)} {row.unit}", "end"),
        f'<rect class="{verdict(ratio)}" x="{left:.1f}" y="{y - 11}" width="{length:.1f}" height="13"/>',
        _text(left + length + 5, y, times(ratio), "bold"),
    ]


def _document(height: int, body: list[str]) -> str:
    size = f'width="{_WIDTH}" height="{height}" viewBox="0 0 {_WIDTH} {height}"'
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img">',
        "<!-- `make bench` draws this from benchmarks/results.json. -->",
        "<title>How many times faster Isthmus is than its peers</title>",
        f"<style>{_STYLE}</style>",
        f'<rect class="back" x="0.5" y="0.5" width="{_WIDTH - 1}" height="{height - 1}" rx="8"/>',
        _text(_PEERS, 24, "Peer", "bold"),
        _text(_OURS, 24, "Isthmus", "bold end"),
        _text(_WIDTH - _MARGIN, 24, "Times as fast, on a logarithmic scale", "bold end"),
        *body,
        "</svg>\n",
    ]
    return "\n".join(lines)


def _text(x: float, y: int, text: str, classes: str = "") -> str:
    style = f' class="{classes}"' if classes else ""
    return f'<text x="{x:.1f}" y="{y}"{style}>{escape(text)}</text>'
