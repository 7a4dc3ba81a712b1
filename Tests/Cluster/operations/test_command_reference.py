"""The reference of the commands says what their help says."""

from __future__ import annotations

import runpy

from kit.cluster import BINARY, ROOT


def test_the_page_is_current():
    generator = runpy.run_path(str(ROOT / "dev/command_reference.py"))
    page = generator["PAGE"].read_text()
    assert "| `--worker-lease DURATION` |" in page
    assert generator["generate"](BINARY) == page, "run `python dev/command_reference.py`"
