"""Each name that a stored pickle can contain resolves, and takes the arguments that it took."""

from __future__ import annotations

import pickle
import subprocess
import sys

import pickled_names
import pytest
from stored_kit import STORED


def test_each_stored_name_resolves() -> None:
    problems = {row: pickled_names.problem(row) for row in pickled_names.ROWS.read_text().splitlines()}
    assert problems
    assert [f"{row}: {problem}" for row, problem in problems.items() if problem] == []


def test_a_result_whose_classes_precede_its_objects() -> None:
    first, second = pickle.loads((STORED / "result-with-classes-1.pickle").read_bytes())
    assert (type(first).__name__, first.number, second.number, second.unit) == ("StoredWeight", 1, 2, "kg")
    assert type(first) is type(second)


@pytest.mark.parametrize("order", ["sorted", "reversed"])
def test_no_stored_name_loads_a_module_twice(order: str) -> None:
    """A second copy would have its own classes and its own state. A new process has imported neither."""
    code = f"""
import importlib, sys
rows = open({str(pickled_names.ROWS)!r}).read().splitlines()
for row in {order}(rows):
    importlib.import_module(row.partition(":")[0])
modules = {{module for name, module in sys.modules.items() if name.startswith("isthmus")}}
files = [module.__file__ for module in modules if getattr(module, "__file__", None)]
print(len(files) > 100, [file for file in files if files.count(file) > 1])
"""
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "True []\n"


@pytest.mark.parametrize(
    "row",
    [
        "isthmus._nowhere:Client",
        "isthmus_bridge.tied.nothing:run",
        "isthmus:Teleport",
        "isthmus:Client.teleport",
        "isthmus:Client(*, teleport=...)",
    ],
)
def test_a_lost_name_is_found(row: str) -> None:
    assert pickled_names.problem(row)


@pytest.mark.parametrize(
    ("before", "now", "problem"),
    [
        ("a, /, b, *, c=1", "z, b=1, d=1, c=1, **e", None),
        ("a, b", "b, a", "the argument `a` has moved"),
        ("a", "a, /", "the argument `a` is gone"),
        ("a, b, /", "a, /", "the argument `b` is gone"),
        ("*a", "a=1", "`*a` is gone"),
        ("a=1", "a", "the argument `a` has become necessary"),
        ("", "*, a", "the argument `a` has become necessary"),
    ],
)
def test_signatures_are_compared(before: str, now: str, problem: str | None) -> None:
    assert pickled_names.incompatibility(*map(pickled_names.parsed, (before, now))) == problem
