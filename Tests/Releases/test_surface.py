"""`surface.txt` has today's public names, so that its diff shows which changes need an upgrade step."""

from __future__ import annotations

import os
from pathlib import Path

import surface

SNAPSHOT = Path(__file__).with_name("surface.txt")


def test_the_snapshot_has_the_public_names_of_today() -> None:
    today = surface.lines()
    if os.environ.get("BLESS"):
        SNAPSHOT.write_text("".join(f"{line}\n" for line in today))
    recorded = SNAPSHOT.read_text().splitlines()
    changes = [f"- {line}" for line in sorted({*recorded} - {*today})]
    changes += [f"+ {line}" for line in sorted({*today} - {*recorded})]
    advice = (
        "The public names have changed. Run `BLESS=1 .venv/bin/pytest Tests/Releases/test_surface.py`, and "
        "write an upgrade step in the changelog if a program of the last release relies on a removed line."
    )
    assert not changes, "\n".join([advice, *changes])
