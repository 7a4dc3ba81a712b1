"""Writes the performance page, its chart and the README's figures from the record."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from ..rows import Row
from .chart import chart
from .parts import PARTS
from .record import Record, Result
from .tables import table

PAGE, README, CHART = "docs/performance.md", "README.md", "docs/images/ratios.svg"

#: A line of the README: its title there, and the part, the row and the peers that it shows.
Headline = tuple[str, str, str, tuple[str, ...]]
_ENGINES = ("ProcessPoolExecutor", "Ray", "Dask", "Dask with TLS")
_SHUFFLE = "shuffle of 2 GB over 4 workers"
#: The README's tables.
HEADLINES: list[list[Headline]] = [
    [
        ("small tasks, one future each", "tasks", "submit each, gather all", _ENGINES),
        ("a chain of dependent tasks", "tasks", "chain", _ENGINES),
        ("round trip of one task, median", "tasks", "round trip of a task, p50", _ENGINES),
        ("shuffle of 2 GB in shared memory", "transfers", f"{_SHUFFLE}, one machine", _ENGINES),
        ("the same over TCP, encrypted", "transfers", f"{_SHUFFLE}, TCP", _ENGINES),
    ],
    [
        ("a call of an actor, pipelined", "actors", "calls of an actor, pipelined", ("Ray",)),
        ("a queue, in batches", "broker", "messages, in batches of 1,000 on both sides", ("Redis Streams",)),
        ("a repeated read of the cache", "cache", "repeated `get` of one key, strong", ("Redis",)),
        ("PageRank, 10 million edges", "graph_kernels", "`pagerank`, 10,000,000 edges", ("igraph",)),
        (
            "a tile of a map, 20 million points",
            "viz_tiles",
            "deep tile of 20 million points",
            ("datashader",),
        ),
    ],
]


def write(root: Path, record: Record) -> None:
    """Bring the three files in line with the record."""
    for name, text in contents(root, record).items():
        (root / name).write_text(text, encoding="utf-8")


def contents(root: Path, record: Record) -> dict[str, str]:
    """What each file should contain. The text outside the marks is taken from the file."""
    page = (root / PAGE).read_text(encoding="utf-8")
    machines = sorted({result.machine for result in record.values()})
    page = _between(page, PAGE, "machine", f"The machine: {'; or '.join(machines)}.")
    for part in PARTS:
        text = _section(part.name, record[part.name]) if part.name in record else "Not measured yet."
        page = _between(page, PAGE, part.name, text)
    headlines = [[row for line in lines for row in headline(line, record)] for lines in HEADLINES]
    readme = (root / README).read_text(encoding="utf-8")
    readme = _between(readme, README, "headlines", "\n\n".join(map(table, filter(None, headlines))))
    ratios = chart({part.title: record[part.name].rows for part in PARTS if part.name in record})
    return {PAGE: page, README: readme, CHART: ratios}


def headline(line: Headline, record: Record) -> list[Row]:
    """The rows of a line of the README, which leaves the goals to the page."""
    title, part, what, peers = line
    rows = record[part].rows if part in record else []
    shown = [row for row in rows if row.what == what and row.peer in peers]
    return [replace(row, what=title, goal=None, limit=None) for row in shown]


def _section(name: str, result: Result) -> str:
    commands = ", ".join(f"`{command}`" for command in result.commands)
    load = "" if result.load is None else f", at a load of {result.load:.1f}"
    warning = "" if result.is_complete else " **The run failed, so rows may be missing.**"
    return f"{table(result.rows)}\n\n*Part `{name}`, on {result.day}{load}: {commands}.*{warning}"


def _between(text: str, file: str, name: str, new: str) -> str:
    """Put a text between the two marks of this name."""
    begin, end = f"<!-- {name}: begin -->", f"<!-- {name}: end -->"
    before, _, rest = text.partition(begin)
    _, found, after = rest.partition(end)
    if not found:
        raise SystemExit(f"{file} has no place for this table: add the lines {begin} and {end}")
    # Without the empty lines, Markdown would take the marks for rows of the table.
    return f"{before}{begin}\n\n{new}\n\n{end}{after}"
