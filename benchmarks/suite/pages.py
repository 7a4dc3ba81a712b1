"""Writes the figures of the performance pages and of the README, and its chart, from the record."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from ..rows import Row
from .chart import chart
from .parts import PARTS
from .record import Record, Result
from .summary import summary
from .tables import table

SUMMARY, FOLDER, README = "docs/performance.md", "benchmarks/reports", "README.md"
CHART = "docs/images/speed.svg"

#: A line of the README: its title there, and the part, the row and the peers that it shows.
Headline = tuple[str, str, str, tuple[str, ...]]
_POOL = ("ProcessPoolExecutor",)
_FASTAPI = ("FastAPI, bare socket",)
_SHUFFLE = "shuffle of 2 GB over 4 workers"
#: The README's tables. Each row compares like with like, and the rows that Isthmus loses stay.
HEADLINES: list[list[Headline]] = [
    [
        ("Swift calls Python, many calls at once", "swift_calls", "many calls at once", _FASTAPI),
        ("Swift calls Python, one task at a time", "swift_calls", "one call at a time", _FASTAPI),
        ("a model behind HTTP, 32 callers", "serving", "six layers, 32 callers: rate", ("mosec",)),
        ("empty Python tasks", "tasks", "submit each, gather all", ("Ray",)),
        ("Python tasks of 10 ms", "overhead", "tasks of 10 ms, `submit`: rate", _POOL),
        ("from the start of a program to its first result", "tasks", "start to first result", _POOL),
        ("an array of 1 GB as an argument", "transfers", "a 1 GB array as an argument", ("Ray",)),
        ("an encrypted shuffle of 2 GB over TCP", "transfers", f"{_SHUFFLE}, TCP", ("Dask with TLS",)),
    ],
]


def write(root: Path, record: Record) -> None:
    """Bring the files in line with the record."""
    for name, text in contents(root, record).items():
        (root / name).write_text(text, encoding="utf-8")


def contents(root: Path, record: Record) -> dict[str, str]:
    """What each file should contain. The text outside the marks is taken from the file."""
    names = [SUMMARY, README, *sorted(f"{FOLDER}/{page.name}" for page in (root / FOLDER).glob("*.md"))]
    texts = {name: (root / name).read_text(encoding="utf-8") for name in names}
    for part in PARTS:
        text = _section(part.name, record[part.name]) if part.name in record else "Not measured yet."
        _fill(texts, part.name, text)
    _fill(texts, "summary", summary(record))
    headlines = [[row for line in lines for row in headline(line, record)] for lines in HEADLINES]
    _fill(texts, "headlines", "\n\n".join(map(table, filter(None, headlines))))
    return texts | {CHART: chart(record)}


def headline(line: Headline, record: Record) -> list[Row]:
    """The rows of a line of the README."""
    title, part, what, peers = line
    rows = record[part].rows if part in record else []
    return [replace(row, what=title) for row in rows if row.what == what and row.peer in peers]


def _section(name: str, result: Result) -> str:
    commands = ", ".join(f"`{command}`" for command in result.commands)
    load = "" if result.load is None else f", at a load of {result.load:.1f}"
    warning = "" if result.is_complete else " **The run failed, so rows may be missing.**"
    source = f"Part `{name}`, on {result.day}{load} ({result.machine}): {commands}."
    return f"{table(result.rows)}\n\n*{source}*{warning}"


def _fill(texts: dict[str, str], name: str, new: str) -> None:
    """Put a text between the two marks of this name."""
    begin, end = f"<!-- {name}: begin -->", f"<!-- {name}: end -->"
    for file, text in texts.items():
        before, _, rest = text.partition(begin)
        _, found, after = rest.partition(end)
        if found:
            # Without the empty lines, Markdown would take the marks for rows of the table.
            texts[file] = f"{before}{begin}\n\n{new}\n\n{end}{after}"
            return
    raise SystemExit(
        f"Neither {README}, {SUMMARY} nor {FOLDER}/ has a place: add the lines {begin} and {end}"
    )
