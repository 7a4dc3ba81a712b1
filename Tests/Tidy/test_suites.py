"""Each test is in exactly one of the suites of `make test` and `make test-full`."""

import os
import shutil
import subprocess
import sys

import pytest
from kit.cluster import ROOT

LISTED = """
import pytest
from kit.needs import require

def test_plain(): pass

def test_unmarked(): require("openssl")

@pytest.mark.needs("redis")
def test_redis(): pass

@pytest.mark.needs("redis", "conda")
def test_conda(): pass

@pytest.mark.long
def test_long(): pass

@pytest.mark.parametrize("size", [1, pytest.param(2, marks=pytest.mark.full)])
def test_size(size): pass
"""


@pytest.fixture
def checkout(tmp_path):
    """It has a kit of its own, which therefore finds nothing built or installed."""
    shutil.copytree(ROOT / "Tests/kit", tmp_path / "Tests/kit")
    (tmp_path / "pytest.ini").write_text("[pytest]\npythonpath = Tests\nmarkers = long\n")
    (tmp_path / "Tests/quick.txt").write_text("WireTests Tests/test_l*.py  # Tests/test_other.py\n")
    (tmp_path / "Tests/test_listed.py").write_text(LISTED)
    (tmp_path / "Tests/test_other.py").write_text("def test_other(): pass\n")
    return tmp_path


def run(checkout, *options, status=0):
    variables = {name: value for name, value in os.environ.items() if not name.startswith("ISTHMUS_")}
    variables["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    command = [sys.executable, "-m", "pytest", "-q", "--color=no", "-pkit.needs", "-pkit.suites", *options]
    done = subprocess.run(command, cwd=checkout, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def collected(checkout, *options):
    lines = run(checkout, "--collect-only", *options).splitlines()
    return sorted(line.partition("::test_")[2] for line in lines if "::" in line)


def test_the_suites_divide_the_tests(checkout):
    assert collected(checkout, "--suite=quick") == ["plain", "redis", "size[1]", "unmarked"]
    assert collected(checkout, "--suite=full") == ["conda", "long", "other", "size[2]"]


@pytest.mark.parametrize("paths", [["Tests"], ["Tests/test_listed.py", "Tests/test_other.py"]])
def test_the_quick_suite_imports_no_other_file(checkout, paths):
    (checkout / "Tests/test_other.py").write_text("import not_installed\n")
    assert "plain" in collected(checkout, "--suite=quick", *paths)


def test_further_pythons_move_no_test_between_the_suites(checkout):
    for name in ("conftest.py", "support/executor_driver.py"):
        shutil.copy(ROOT / "bridge/tests" / name, checkout / "Tests")
    for name in ("listed", "other"):
        (checkout / f"Tests/test_{name}.py").write_text(f"def test_{name}(python): pass\n")
    assert collected(checkout, "--suite=quick") == ["listed[own]"]
    (checkout / ".venv/pythons/3.10/lib/python3.10").mkdir(parents=True)
    assert collected(checkout, "--suite=quick") == ["listed[own]"]
    assert collected(checkout, "--suite=full", "-m", "not needs") == ["listed[3.10]", "other[3.10]"]


def test_a_quick_test_cannot_require_what_only_the_full_setup_installs(checkout):
    assert "does not install openssl" in run(checkout, "--suite=quick", "-k", "unmarked", status=1)


def test_an_entry_without_a_file_is_refused(checkout):
    (checkout / "Tests/test_listed.py").unlink()
    assert "Tests/test_l*.py, which matches no test file" in run(checkout, "--suite=quick", status=4)


@pytest.fixture
def quick_checkout(checkout):
    """After `make test`, which makes only the quick build and installs only some packages."""
    (checkout / ".build/quick/debug").mkdir(parents=True)
    (checkout / ".build/quick/debug/isthmus-local").touch()
    (checkout / "Tests/test_uninstalled.py").write_text("import not_installed\n")
    return checkout


def test_a_plain_run_on_the_quick_build_is_the_quick_suite(quick_checkout):
    assert collected(quick_checkout) == collected(quick_checkout, "--suite=quick")
    assert "run `make test-full`" in run(quick_checkout, "-k", "plain")


def test_the_quick_build_runs_what_is_named(quick_checkout):
    assert collected(quick_checkout, "Tests/test_other.py") == ["other"]
    assert collected(quick_checkout, "Tests/test_listed.py") == ["plain", "redis", "size[1]", "unmarked"]
    assert collected(quick_checkout, "Tests/test_listed.py::test_size") == ["size[1]", "size[2]"]
    assert collected(quick_checkout, "-m", "full") == ["size[2]"]


@pytest.mark.parametrize("options", [(), ("-p", "xdist", "-n", "1")], ids=["alone", "xdist"])
def test_a_plain_run_says_that_it_leaves_out_the_long_tests(checkout, options):
    output = run(checkout, *options)
    assert "add `-m long`" in output
    assert "not in Tests/quick.txt" not in output


def test_single_cases_can_be_long(checkout):
    (checkout / "Tests/test_other.py").write_text(
        "import pytest\n"
        "@pytest.mark.long_cases('ray-')\n"
        "@pytest.mark.parametrize('case', ['ray-script', 'dask-script'])\n"
        "def test_other(case): pass\n"
    )
    assert collected(checkout, "--suite=full", "-m", "long") == ["long", "other[ray-script]"]


def test_long_tests_run_only_if_they_are_asked_for(checkout):
    others = ["conda", "other", "plain", "redis", "size[1]", "size[2]", "unmarked"]
    assert collected(checkout) == collected(checkout, "Tests") == others
    assert "long" not in collected(checkout, "Tests/test_listed.py", "-m", "not full")
    for options in (["-m", "long"], ["-k", "test_long"], ["Tests/test_listed.py::test_long"]):
        assert collected(checkout, *options) == ["long"]
