"""The figures of a run as a Markdown table with ratios."""

from __future__ import annotations

import math
from typing import Any

from ..measurements import Figures
from ..report import BRACKETS, circumstances, heading, number, row, times, title_of

#: Key, title and unit. Smaller figures are better.
ROWS = [
    ("local argument_s", "a 1 GB array as an argument", "s"),
    ("local argument_first_s", "the same, as the first large value of a cluster", "s"),
    ("local argument_bound", "the best run, relative to one copy and the sum in one process", ""),
    ("local result_s", "a 1 GB array as a result", "s"),
    ("local result_bound", "the same, relative to making and summing it in one process", ""),
    ("local shared_us", "10,000 tasks that read one `put` array of 100 MB, each", "µs"),
    ("local shared_plain", "the same, relative to tasks that take a number", ""),
    ("local shared_tiny", "the same, relative to a `put` array of one element", ""),
    ("local frame_us", "2,500 tasks on one frame of 2.4 MB, each", "µs"),
    ("unix broadcast_s", "broadcast of 100 MB to 8 workers, one machine", "s"),
    ("near broadcast_s", "broadcast of 100 MB to 8 workers, one machine, joined by TCP", "s"),
    ("tcp broadcast_s", "broadcast of 100 MB to 8 workers, TCP", "s"),
    ("unix shuffle_s", "shuffle of 2 GB over 4 workers, one machine", "s"),
    ("near shuffle_s", "shuffle of 2 GB over 4 workers, one machine, joined by TCP", "s"),
    ("tcp shuffle_s", "shuffle of 2 GB over 4 workers, TCP", "s"),
    ("unix rechunk_s", "Dask, 4 workers: rechunk of 512 MB", "s"),
    ("unix groupby_s", "Dask: groupby of 8 million rows", "s"),
    ("unix merge_s", "Dask: merge of two such frames", "s"),
    ("unix frame_shuffle_s", "Dask: shuffle of such a frame", "s"),
    ("unix svd_s", "Dask: `da.linalg.svd` of 128 MB", "s"),
]


def table(results: dict[str, Figures], scale: float, machine: dict[str, Any]) -> str:
    """The figures of all engines side by side, with the circumstances of the run."""
    scaled = "" if scale == 1 else f" **All sizes were multiplied by {scale:g}.**"
    lines = [f"{circumstances(machine)} {BRACKETS}{scaled}", "", *heading("", *map(title_of, results))]
    for key, title, unit in ROWS:
        if not any(key in figures for figures in results.values()):
            continue
        ours, cells = results.get("isthmus", {}).get(key, math.nan), []
        for name, figures in results.items():
            ratio = figures.get(key, math.nan) / ours
            mark = f" ({times(ratio)})" if unit and name != "isthmus" and not math.isnan(ratio) else ""
            cells.append(f"{number(figures[key])} {unit}".strip() + mark if key in figures else "-")
        lines.append(row(title, *cells))
    return "\n".join(lines)
