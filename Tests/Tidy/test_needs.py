"""The plugin `kit.needs`, in runs of pytest that have one thing and lack another."""

import os
import subprocess
import sys

import pytest
from kit.cluster import ROOT

CONFTEST = """
from kit.needs import NEEDS, Need

NEEDS.update(water=Need(lambda: True, "dig a well"), tea=Need(lambda: False, "buy some: green"))
"""
TESTS = """
import pytest
from kit.needs import require

@pytest.fixture(scope="module")
def pot(): require("tea")

@pytest.fixture(scope="module")
def broken(): raise RuntimeError

@pytest.mark.needs("water")
def test_present(): pass

@pytest.mark.needs("water", "tea")
def test_marker(broken): pass

def test_fixture(pot): pass

def test_other_reason(): pytest.skip("not today")
"""


def run(folder, *options, everything=""):
    (folder / "conftest.py").write_text(CONFTEST)
    (folder / "test_some.py").write_text(TESTS)
    variables = {
        "PYTHONPATH": str(ROOT / "Tests"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "ISTHMUS_LEFT_OUT": str(folder / "left-out"),
        "ISTHMUS_TEST_ALL": everything,
        "CI": "true",
    }
    command = [sys.executable, "-m", "pytest", "-q", "-ra", "--color=no", "-p", "kit.needs", *options]
    done = subprocess.run(
        command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False
    )
    return done.stdout.splitlines()


@pytest.mark.parametrize("options", [(), ("-p", "xdist", "-n", "2")], ids=["alone", "xdist"])
def test_the_run_ends_with_what_was_left_out(tmp_path, options):
    (tmp_path / "left-out").write_text("earlier\n")
    *_, listed, counts = run(tmp_path, *options)
    assert counts.startswith("1 passed, 3 skipped in")
    assert listed == "tea (2 tests): buy some: green"
    assert (tmp_path / "left-out").read_text() == f"earlier\n{listed}\n"


def test_nothing_is_left_out_when_all_is_asked_for(tmp_path):
    lines = run(tmp_path, everything="1")
    assert lines[-1].startswith("1 passed, 1 skipped, 2 errors in")
    assert "ISTHMUS_TEST_ALL is set, but this machine lacks tea: buy some: green" in lines
