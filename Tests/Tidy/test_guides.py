"""A guide is written for users, who do not know the constants of the source."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
GUIDES = [page for folder in ("guides", "graphs") for page in sorted((ROOT / "docs" / folder).glob("*.md"))]


def constants() -> set[str]:
    """The names of the limits in Swift and Python."""
    swift = "".join(path.read_text() for path in (ROOT / "Sources/Base/TaskModel").glob("*Limits.swift"))
    files = [
        *(ROOT / "python/src/isthmus").rglob("*limits.py"),
        ROOT / "bridge/src/isthmus_bridge/base/limits.py",
    ]
    python = "".join(file.read_text() for file in files)
    return {*re.findall(r"static let (\w+)", swift), *re.findall(r"^([A-Z_]+)\b[: ]", python, re.MULTILINE)}


def test_guides_and_constants_are_found() -> None:
    assert ROOT / "docs/guides/python-client.md" in GUIDES
    assert {"sessionsMax", "GRAPH_TASKS_MAX", "EXCEPTION_BYTES_MAX"} <= constants()


@pytest.mark.parametrize("page", GUIDES, ids=lambda page: page.stem)
def test_a_guide_names_no_internal_constant(page: Path) -> None:
    assert not constants() & set(re.findall(r"`(\w+)`", page.read_text())), "give the value instead"
