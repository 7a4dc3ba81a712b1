"""The performance pages and the README show the record, and the suite keeps them so."""

from __future__ import annotations

import itertools
import re
import shutil
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from benchmarks import overhead
from benchmarks.rows import Row, times
from benchmarks.suite import chart, pages, record, running, summary
from benchmarks.suite.__main__ import measure
from benchmarks.suite.parts import PARTS, Part
from benchmarks.suite.tables import table

ROOT = Path(__file__).resolve().parents[2]
FILES = list(pages.contents(ROOT, {}))
TASKS, CACHE = f"{pages.FOLDER}/tasks.md", f"{pages.FOLDER}/cache.md"
REPORTS = "from benchmarks.rows import *; Row('chain', 12345, 'steps/s', 'Ray', 5).report()"


@pytest.fixture
def root(tmp_path, monkeypatch):
    """A copy of the files that the suite writes."""
    for name in [*FILES, record.RECORD]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    return tmp_path


def part(root, name, program):
    (root / f"{name}_program.py").write_text(program)
    return Part(name, name, 60, [f"{name}_program"])


@pytest.mark.parametrize("name", FILES)
def test_the_file_is_what_the_record_gives(name):
    expected = pages.contents(ROOT, record.read(ROOT))[name]
    assert (ROOT / name).read_text(encoding="utf-8") == expected, "run dev/bench.sh --rewrite"


def test_the_record_has_every_headline_and_no_unknown_part():
    results = record.read(ROOT)
    assert results.keys() <= {one.name for one in PARTS}
    measured = [line for lines in pages.HEADLINES for line in lines if line[1] in results]
    assert not [line for line in measured if not pages.headline(line, results)]
    rows = {(name, row.what, row.peer) for name in results for row in results[name].rows if row.ratio}
    assert not [case for case in summary.CASES if case[0] in results and case not in rows]


def drawn(results):
    """The bars of the chart, each with the ratio beside it."""
    elements = list(ET.fromstring(chart.chart(results)))
    return [
        (bar.get("class"), float(bar.get("x")), float(bar.get("width")), label.text)
        for bar, label in itertools.pairwise(elements)
        if bar.get("class") in ("Faster", "Equal", "Slower")
    ]


def test_the_chart_has_each_of_its_bars_and_not_only_those_that_favour_isthmus():
    bars = drawn(record.read(ROOT))
    assert len(bars) == sum(map(len, chart.BARS.values()))
    assert {verdict for verdict, *_ in bars} > {"Faster"}


def test_the_chart_draws_a_loss_as_long_as_the_same_gain():
    rows = [Row("many calls at once", 1, "µs", "FastAPI, bare socket", 8)]
    rows += [Row("one call at a time", 8, "µs", "FastAPI, bare socket", 1)]
    gain, loss = drawn({"swift_calls": record.Result([], "", "", None, is_complete=True, rows=rows)})
    assert (gain[0], gain[3], loss[0], loss[3]) == ("Faster", "8.0x", "Slower", "0.12x")
    assert loss[1] + loss[2] == pytest.approx(gain[1], abs=0.2)
    assert loss[2] == pytest.approx(gain[2], rel=0.03)


def test_a_measurement_reaches_the_chart_and_the_readme(root):
    program = REPORTS.replace("'chain'", "'submit each, gather all'")
    assert measure([part(root, "tasks", program)], root) == []
    assert ">2,500x<" in (root / pages.CHART).read_text()
    assert re.search(r"12,345 steps/s .* 5 \(2,500x\)", (root / pages.README).read_text())


def test_a_part_updates_only_itself(root):
    before = record.read(root)
    assert measure([part(root, "tasks", REPORTS)], root) == []
    after = record.read(root)
    assert after.pop("tasks").rows == [Row("chain", 12345, "steps/s", "Ray", 5)]
    assert after == {name: result for name, result in before.items() if name != "tasks"}
    assert "| chain | 12,345 steps/s | 5 (2,500x) |" in (root / TASKS).read_text()


def test_failing_parts_lose_neither_their_earlier_rows_nor_the_other_parts(root):
    before = record.read(root)
    parts = [
        part(root, "actors", "raise SystemExit(3)"),
        part(root, "scaling", "pass"),
        part(root, "cache", f"{REPORTS}; report_failure('a peer is missing')"),
        part(root, "tasks", REPORTS),
    ]
    assert measure(parts, root) == [
        "actors: actors_program ended with 3",
        "scaling: scaling_program reported no row",
        "cache: a peer is missing",
    ]
    after = record.read(root)
    assert (after["actors"], after["scaling"]) == (before["actors"], before["scaling"])
    assert after["cache"].rows == after["tasks"].rows
    assert (after["cache"].is_complete, after["tasks"].is_complete) == (False, True)
    assert "`cache_program`.* **The run failed" in (root / CACHE).read_text()


def test_a_part_that_hangs_is_stopped(root):
    commands = part(root, "tasks", "import signal; signal.pause()").commands
    assert running.run(commands, 0.2, root) == (
        [],
        ["tasks_program was stopped, because the part took more than 0.2 s"],
    )


def test_a_dry_run_changes_no_file(root):
    assert measure([part(root, "tasks", REPORTS)], root, is_dry=True) == []
    assert all((root / name).read_bytes() == (ROOT / name).read_bytes() for name in [*FILES, record.RECORD])


def test_a_missing_mark_is_refused_before_anything_runs(root):
    page = root / CACHE
    page.write_text(page.read_text().replace("<!-- cache: end -->", ""))
    with pytest.raises(SystemExit, match="add the lines <!-- cache: begin -->"):
        measure([part(root, "tasks", "open('ran', 'w')")], root)
    assert not (root / "ran").exists()


def test_a_record_of_another_version_is_refused(root):
    (root / record.RECORD).write_text('{"version": 1}')
    with pytest.raises(SystemExit, match="has version 1"):
        record.read(root)


def test_peers_of_one_figure_share_a_line():
    rows = [Row("a", 2, "s", "Ray", 6), Row("a", 2, "s", "Dask", 1), Row("b", 7, "MiB")]
    assert table(rows).splitlines()[::2] == [
        "|  | Isthmus | Ray | Dask |",
        "| a | 2 s | 6 (3.0x) | 1 (0.50x) |",
    ]
    assert table(rows).endswith("| b | 7 MiB | - | - |")


@pytest.mark.parametrize(
    ("row", "cells"),
    [
        (Row("a", 133, "tasks/s", "Ray", 142), "133 tasks/s | 142 (0.94x)"),
        # Before rounding, the quotient is nearer to 1.0.
        (Row("a", 101.49, "µs", "Ray", 106.51), "101 µs | 107 (1.1x)"),
        (Row("a", 0.6, "", "Ray", 0.3, is_score=True), "0.6 | 0.3 (2.0x)"),
        (Row("a", 2, "%", "Ray", 4), "2 % | 4"),
        (Row("a", 2, "", "Ray", 4), "2 | 4"),
        (Row("a", 0, "s", "Ray", 4), "0 s | 4"),
    ],
)
def test_a_ratio_is_the_quotient_of_the_printed_figures(row: Row, cells: str) -> None:
    assert table([row]).endswith(f"| a | {cells} |")


def test_each_ratio_on_a_page_agrees_with_the_figures_beside_it() -> None:
    text = "".join((ROOT / name).read_text() for name in FILES).replace(",", "")
    found = [
        (line, float(line.split("|")[2].split()[0]) / float(theirs), float(ratio))
        for line in text.splitlines()
        for theirs, ratio in re.findall(r"(\S+) \(([\d.]+)x\)", line)
    ]
    assert found
    for line, quotient, ratio in found:
        # Two digits are off by at most a twentieth.
        assert pytest.approx(ratio, rel=0.051) in (quotient, 1 / quotient), line


@pytest.mark.parametrize(
    ("rate", "verdict"), [(120, "Faster"), (114, "Equal"), (90, "Equal"), (89, "Slower")]
)
def test_the_record_decides_where_a_case_stands_in_the_summary(rate: int, verdict: str) -> None:
    results = record.read(ROOT)
    results["tasks"].rows = [Row("submit each, gather all", rate, "tasks/s", "Ray", 100)]
    above, found, _ = pages.contents(ROOT, results)[pages.SUMMARY].partition(f"empty tasks | {rate} tasks/s")
    assert found
    assert re.findall(r"\*\*(\w+)\*\*", above)[-1] == verdict


def test_the_overhead_is_the_time_of_the_slots_beyond_that_of_the_tasks() -> None:
    sample = overhead.Sample(tasks=200, slots=2, wall_seconds=1.05, spun_seconds=2, usage=overhead.Usage())
    assert sample.overhead_percent == pytest.approx(5)


def test_ratios_have_two_digits_and_no_exponent():
    ratios = [0.0386, 0.4251, 0.999, 4.995, 9.97, 171.2, 6534.6]
    assert [times(one) for one in ratios] == ["0.039x", "0.43x", "1.0x", "5.0x", "10x", "170x", "6,500x"]
