"""Each page of the manual is listed on the first page of its part. MkDocs checks only its navigation."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

DOCS = Path(__file__).resolve().parents[2] / "docs"
PARTS = {
    "index.md": ["guides", "graphs", "deploy", "concepts", "reference"],
    "api/index.md": ["api"],
    "internals/index.md": ["internals"],
    "../benchmarks/README.md": ["../benchmarks/reports"],
}


@pytest.mark.parametrize("name", PARTS)
def test_an_index_lists_all_its_pages(name: str) -> None:
    index = DOCS / name
    listed = {index.parent / link for link in re.findall(r"\]\(([^)#]+\.md)", index.read_text())}
    pages = {page for folder in PARTS[name] for page in (DOCS / folder).rglob("*.md")}
    assert pages
    assert not pages - listed - {index}
