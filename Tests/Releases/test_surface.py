"""Every name, argument, verb, flag, JSON field and gRPC field of a release still exists."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import python_surface
import surface
from kit.cluster import ROOT

SURFACES = Path(__file__).with_name("surfaces")


def released(kind: str) -> list[str]:
    lines = {line for path in SURFACES.glob("*.txt") for line in path.read_text().splitlines()}
    entries = sorted(line.removeprefix(f"{kind} ") for line in lines if line.startswith(f"{kind} "))
    assert entries
    return entries


@pytest.mark.parametrize("kind", ["python", "pickle"])
def test_the_python_names_of_each_release_resolve(kind: str) -> None:
    problems = {entry: python_surface.problem(entry) for entry in released(kind)}
    assert [f"{entry}: {problem}" for entry, problem in problems.items() if problem] == []


@pytest.mark.parametrize("kind", surface.KINDS)
def test_nothing_of_a_release_is_gone(kind: str) -> None:
    today = set(surface.KINDS[kind](ROOT))
    if kind == "command":
        # An argument may become optional or repeatable.
        today |= {re.sub(r"[][]", "", entry) for entry in today}
        today |= {entry.replace("...", "") for entry in today}
    assert [entry for entry in released(kind) if entry not in today] == []


def test_the_swift_error_gains_no_case() -> None:
    """One would break each `switch` of a user. Give a new failure an `IsthmusError.Code` instead."""
    source = (ROOT / "Sources/Libraries/Isthmus/API/IsthmusError.swift").read_text()
    lines = re.findall(r"(?m)^    (?:indirect )?case (.*)", re.sub(r"\([^()]*\)", "", source))
    assert len(re.findall(r"\w+", " ".join(lines))) == 22


@pytest.mark.parametrize(
    "entry",
    [
        "isthmus._nowhere:",
        "isthmus:Teleport",
        "isthmus:Client.teleport",
        "isthmus:Client(*, teleport=...)",
        "isthmus:TaskTimeout < builtins:KeyError",
    ],
)
def test_a_lost_python_name_is_found(entry: str) -> None:
    assert python_surface.problem(entry)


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
    assert python_surface.incompatibility(*map(python_surface.parsed, (before, now))) == problem
