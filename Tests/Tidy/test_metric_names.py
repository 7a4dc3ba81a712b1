"""The catalog and the manual have exactly the metrics that the code records."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCES = "".join(path.read_text() for path in (ROOT / "Sources").rglob("*.swift"))
CATALOG = {f"isthmus_{name}" for name in re.findall(r'\bentry\(\s*\.\w+,\s*"(\w+)"', SOURCES)}


def test_each_recorded_metric_is_in_the_catalog():
    recorded = set(re.findall(r'(?:label: |(?:Metric|gauge|flag)\(\s*)"(isthmus_\w+)"', SOURCES))
    assert "isthmus_leader" in recorded
    assert recorded <= CATALOG


def test_the_manual_lists_the_catalog():
    assert set(re.findall(r"`(isthmus_\w+)", (ROOT / "docs/reference/metrics.md").read_text())) == CATALOG
