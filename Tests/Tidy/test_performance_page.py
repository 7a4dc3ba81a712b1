"""The performance page shows the recorded results, and a report rewrites only its own table."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from benchmarks import report

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/performance.md"


@pytest.fixture
def page(tmp_path):
    return shutil.copy(PAGE, tmp_path / PAGE.name)


def test_the_page_shows_the_recorded_results(page):
    record = json.loads((ROOT / "benchmarks/results.json").read_text())
    for name in ("bench", "backends"):
        report.replace(page, name, "")
    rounds = len(record["rounds"]["isthmus"])
    report.write(page, report.Run(record["medians"], record["machine"], record["slots"], rounds))
    assert page.read_text() == PAGE.read_text()


@pytest.mark.parametrize("name", ["bench", "backends", "transfers", "durability", "placement"])
def test_a_report_rewrites_only_its_own_table(page, name):
    begin, end = f"<!-- {name}: begin -->", f"<!-- {name}: end -->"
    old = PAGE.read_text()
    report.replace(page, name, "new")
    assert page.read_text() == f"{old.split(begin)[0]}{begin}\n\nnew\n\n{end}{old.split(end)[1]}"


def test_a_page_without_the_marks_is_left_alone(page):
    with pytest.raises(SystemExit, match="add the lines <!-- other: begin -->"):
        report.replace(page, "other", "new")
    assert page.read_text() == PAGE.read_text()


def test_ratios_have_two_digits_and_no_exponent():
    ratios = [0.4251, 0.999, 4.995, 9.97, 171.2, 6534.6]
    assert [report.times(one) for one in ratios] == ["0.43x", "1.0x", "5.0x", "10x", "170x", "6,500x"]
