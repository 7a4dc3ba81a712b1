"""`python -m benchmarks.gossip [SECTION...]`: figures from the tables of the program `GossipBenchmark`."""

from __future__ import annotations

import argparse
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .rows import Row

PROGRAM = Path(__file__).resolve().parents[1] / ".build" / "release" / "GossipBenchmark"
#: A line of a table, by the titles of its columns.
Line = dict[str, str]


def table(section: str) -> list[Line]:
    """Run a section of the program, which prints one table."""
    text = subprocess.run([PROGRAM, section], check=True, stdout=subprocess.PIPE, text=True).stdout
    titles, *lines = (line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith("| "))
    return [dict(zip(titles, cells, strict=True)) for cells in lines]


def members(line: Line) -> str:
    return f"{int(line['members']):,} members"


def news(lines: list[Line]) -> Iterator[Row]:
    for title, column, unit in [
        ("news reaches all of {}", "median rounds to reach all", "rounds"),
        ("one of {} sends, at rest", "bytes per member and second at rest", "bytes/s"),
        ("one of {} sends, with news every 4 s", "with the news", "bytes/s"),
    ]:
        for line in lines:
            yield Row(title.format(members(line)), float(line[column]), unit)


def stalls(lines: list[Line]) -> Iterator[Row]:
    for line in lines:
        seconds = line["stalls"].partition(" of ")[2]
        what = f"false deaths, {line['stalled']} of {members(line)} stall for {seconds}"
        for peer in ("plain SWIM", "Lifeguard"):
            yield Row(what, float(line["Lifeguard with verified deaths"]), "", peer, float(line[peer]))


def hour(lines: list[Line]) -> Iterator[Row]:
    (line,) = lines
    what = f"false suspicions in an hour, {members(line)}, {line['loss']} loss"
    yield Row(what, float(line["false suspicions"]), "", "the analysis", float(line["analytic"]))
    yield Row("false deaths in that hour", float(line["false deaths"]))


SECTIONS = {"news": news, "stalls": stalls, "hour": hour}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.gossip", description=__doc__)
    parser.add_argument("sections", nargs="*", help=f"some of: {', '.join(SECTIONS)}; default: all")
    wanted = parser.parse_args().sections or list(SECTIONS)
    if unknown := set(wanted) - SECTIONS.keys():
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    if not PROGRAM.exists():
        parser.error("build the program first: dev/build-products.sh GossipBenchmark")
    for name in wanted:
        for row in SECTIONS[name](table(name)):
            row.report()


if __name__ == "__main__":
    main()
