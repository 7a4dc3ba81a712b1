"""The code tour names files that exist. MkDocs cannot check that, because they are outside the site."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def test_each_file_is_in_the_folder_of_its_row():
    rows = re.findall(r"^\|.*`.*", (ROOT / "docs/internals/code-tour.md").read_text(), re.MULTILINE)
    folders, missing = [], []
    for row in rows:
        # A row without a folder continues the one above it.
        folders = re.findall(r"`((?:Sources|python|bridge)/[\w/]+)`", row) or folders
        missing += [
            f"{name} in {folders}"
            for name in re.findall(r"`([\w/]+\.(?:py|swift|proto))`", row)
            if not (ROOT / name).exists() and not any(any((ROOT / one).rglob(name)) for one in folders)
        ]
    assert rows
    assert not missing
