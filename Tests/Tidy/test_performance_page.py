"""The performance page, its chart and the README show the record, and the suite keeps them so."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from benchmarks.rows import Row, times
from benchmarks.suite import pages, record, running
from benchmarks.suite.__main__ import measure
from benchmarks.suite.chart import chart
from benchmarks.suite.parts import PARTS, Part
from benchmarks.suite.tables import table

ROOT = Path(__file__).resolve().parents[2]
FILES = [pages.PAGE, pages.README, pages.CHART]
REPORTS = "from benchmarks.rows import *; Row('chain', 12345, 'steps/s', 'Ray', 5, goal=3000).report()"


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


def test_a_part_updates_only_itself(root):
    before = record.read(root)
    assert measure([part(root, "tasks", REPORTS)], root) == []
    after = record.read(root)
    assert after.pop("tasks").rows == [Row("chain", 12345, "steps/s", "Ray", 5, 2469, 3000)]
    assert after == {name: result for name, result in before.items() if name != "tasks"}
    assert "| chain | 12,345 steps/s | 5 (2,500x) | 3000x: **missed** |" in (root / pages.PAGE).read_text()
    assert "| 12,345 steps/s | 5 (2,500x) |" in (root / pages.README).read_text()
    assert ">2,500x<" in (root / pages.CHART).read_text()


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
    assert "`cache_program`.* **The run failed" in (root / pages.PAGE).read_text()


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
    page = root / pages.PAGE
    page.write_text(page.read_text().replace("<!-- cache: end -->", ""))
    with pytest.raises(SystemExit, match="add the lines <!-- cache: begin -->"):
        measure([part(root, "tasks", "open('ran', 'w')")], root)
    assert not (root / "ran").exists()


def test_a_record_of_another_version_is_refused(root):
    (root / record.RECORD).write_text('{"version": 2}')
    with pytest.raises(SystemExit, match="has version 2"):
        record.read(root)


def test_peers_of_one_figure_share_a_line():
    rows = [Row("a", 2, "s", "Ray", 6, goal=2), Row("a", 2, "s", "Dask", 1), Row("b", 7, "MiB", limit=5)]
    assert table(rows).splitlines()[::2] == [
        "|  | Isthmus | Ray | Dask | goal |",
        "| a | 2 s | 6 (3.0x) | 1 (0.50x) | 2x Ray |",
    ]
    assert table(rows).endswith("| b | 7 MiB | - | - | at most 5: **missed** |")


def test_the_chart_shows_the_rows_with_a_goal_as_text():
    row = Row("`a < b`", 1, "s", "R&D", 2, goal=3)
    drawing = ET.fromstring(chart({"title": [row, replace(row, what="no goal", goal=None)]}))
    texts = [one.text for one in drawing.iter("{http://www.w3.org/2000/svg}text")]
    assert texts[-4:] == ["title", "a < b, beside R&D", "2.0x", "missed"]


def test_ratios_have_two_digits_and_no_exponent():
    ratios = [0.4251, 0.999, 4.995, 9.97, 171.2, 6534.6]
    assert [times(one) for one in ratios] == ["0.43x", "1.0x", "5.0x", "10x", "170x", "6,500x"]
