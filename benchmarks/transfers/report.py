"""The figures of a run as a Markdown table with ratios."""

from __future__ import annotations

import datetime as dt
import math
from pathlib import Path

from ..measurements import Figures
from ..report import machine, number

BEGIN, END = "<!-- transfers: begin -->", "<!-- transfers: end -->"

#: Key, title, unit and goal. Smaller figures are better.
ROWS = [
    ("local argument_s", "a 1 GB array as an argument", "s", "2x Ray"),
    ("local argument_first_s", "the same, as the first large value of a cluster", "s", ""),
    ("local argument_bound", "the best run, relative to one copy and the sum in one process", "", ""),
    ("local result_s", "a 1 GB array as a result", "s", "2x Ray"),
    ("local result_bound", "the same, relative to making and summing it in one process", "", ""),
    ("local shared_us", "10,000 tasks that read one `put` array of 100 MB, each", "µs", ""),
    ("local shared_plain", "the same, relative to tasks that take a number", "", "1.5"),
    ("local shared_tiny", "the same, relative to a `put` array of one element", "", "1.5"),
    ("local frame_us", "2,500 tasks on one frame of 2.4 MB, each", "µs", "100 µs"),
    ("unix broadcast_s", "broadcast of 100 MB to 8 workers, one machine", "s", "faster"),
    ("near broadcast_s", "broadcast of 100 MB to 8 workers, one machine, joined by TCP", "s", "faster"),
    ("tcp broadcast_s", "broadcast of 100 MB to 8 workers, TCP", "s", "faster"),
    ("unix shuffle_s", "shuffle of 2 GB over 4 workers, one machine", "s", "faster"),
    ("near shuffle_s", "shuffle of 2 GB over 4 workers, one machine, joined by TCP", "s", "faster"),
    ("tcp shuffle_s", "shuffle of 2 GB over 4 workers, TCP", "s", "faster"),
    ("unix rechunk_s", "Dask, 4 workers: rechunk of 512 MB", "s", "faster"),
    ("unix groupby_s", "Dask: groupby of 8 million rows", "s", "faster"),
    ("unix merge_s", "Dask: merge of two such frames", "s", "faster"),
    ("unix frame_shuffle_s", "Dask: shuffle of such a frame", "s", "faster"),
    ("unix svd_s", "Dask: `da.linalg.svd` of 128 MB", "s", "faster"),
]

LAYOUTS = (
    "All processes run on this machine. Rows without a number of workers use each engine's local cluster "
    'with a slot for each core. In the others, Isthmus has separate `isthmus worker` processes. For "one '
    'machine" and the Dask programs, they use Unix sockets, and Ray has one node with one object store. For '
    '"joined by TCP", they and the client reach the scheduler over TCP, and the stores share memory. For '
    '"TCP", `--no-transfer-sharing` makes them send every value over the loopback interface with encryption, '
    "as between machines. In both, Ray has a node with its own store for each worker. "
    "Dask always has a process for each worker and uses TCP. Ray and Dask do not encrypt. An engine "
    "that would need several seconds for thousands of tasks gets fewer. Times in seconds are the best "
    "of two to five runs."
)


def table(results: dict[str, Figures], scale: float, load: float) -> str:
    """The figures of all engines side by side, with the circumstances of the run."""
    facts = machine()
    lines = [
        f"{facts['processor']}, {facts['cores']} cores, Linux {facts['kernel']}, Python {facts['python']}. "
        f"Before the run, the load was {load:.1f}. In brackets: how many times faster Isthmus is."
        + ("" if scale == 1 else f" **All sizes were multiplied by {scale:g}.**"),
        "",
        f"| | {' | '.join(results)} | goal |",
        "|---" * (len(results) + 2) + "|",
    ]
    for key, title, unit, goal in ROWS:
        if not any(key in figures for figures in results.values()):
            continue
        ours, cells = results.get("isthmus", {}).get(key, math.nan), []
        for name, figures in results.items():
            ratio = figures.get(key, math.nan) / ours
            mark = f" ({number(ratio)}x)" if unit and name != "isthmus" and not math.isnan(ratio) else ""
            cells.append(f"{number(figures[key])} {unit}".strip() + mark if key in figures else "-")
        lines.append(f"| {title} | {' | '.join(cells)} | {goal} |")
    return "\n".join([*lines, "", LAYOUTS])


def write(page: Path, text: str) -> None:
    """Write the table between the two marks of a page."""
    before, rest = page.read_text().split(BEGIN)
    day = dt.datetime.now(tz=dt.timezone.utc).date().isoformat()
    origin = f"Written by `python -m benchmarks.transfers` on {day}."
    page.write_text(f"{before}{BEGIN}\n{origin} {text}\n{END}{rest.split(END)[1]}")
