"""The hooks of `make docs` turn what a forge can show into tabs and diagrams, or refuse it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from dev import site_diagrams, site_tabs

PAGES = [page.read_text() for page in sorted((Path(__file__).resolve().parents[2] / "docs").rglob("*.md"))]
TABS = "<!-- tabs: begin -->\n\nIn Python:\n\none\n\nIn Swift:\n\ntwo\n\n<!-- tabs: end -->\n"


def test_each_language_becomes_a_tab() -> None:
    assert site_tabs.on_page_markdown(TABS) == '=== "Python"\n\n    one\n\n=== "Swift"\n\n    two\n\n\n'


def test_swift_may_come_first() -> None:
    swapped = "<!-- tabs: begin -->\n\nIn Swift:\n\none\n\nIn Python:\n\ntwo\n\n<!-- tabs: end -->\n"
    assert site_tabs.on_page_markdown(swapped).startswith('=== "Swift"\n\n    one')


@pytest.mark.parametrize("lost", ["<!-- tabs: begin -->", "In Python:", "In Swift:", "<!-- tabs: end -->"])
def test_incomplete_tabs_are_refused(lost: str) -> None:
    with pytest.raises(ValueError, match='write "In Swift:" and "In Python:" once each'):
        site_tabs.on_page_markdown(TABS.replace(lost, "") + TABS)


def test_each_arrow_of_the_manual_is_drawn_and_keeps_its_label() -> None:
    diagrams = [found[0] for page in PAGES for found in site_diagrams.DIAGRAM.finditer(page)]
    assert diagrams
    for diagram in diagrams:
        drawn = site_diagrams.on_page_markdown(diagram)
        assert drawn.count("<path ") == diagram.count(" --> ") + diagram.count(" & ")
        assert all(f"| {label} |" in drawn for label in re.findall(r"--> \S+: (.*)", diagram))


@pytest.mark.parametrize("text", ["sequenceDiagram\n", "flowchart TD\n    A -.-> B\n"])
def test_a_diagram_that_cannot_be_drawn_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="The site"):
        site_diagrams.on_page_markdown(f"```mermaid\n{text}```")
