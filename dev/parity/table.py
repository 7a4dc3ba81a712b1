"""Generates dev/parity/README.md from `rows.py`, and checks that it is complete.

Run it as `python dev/parity/table.py`.
"""

from __future__ import annotations

import sys
from fnmatch import fnmatchcase
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

from typing import TYPE_CHECKING

from public_names import ROOT, python_names, swift_names
from rows import ROWS

if TYPE_CHECKING:
    from row import Row

PAGE = ROOT / "dev" / "parity" / "README.md"

_OPENING = (
    "# Python and Swift names\n\n"
    "Each row names a feature in both clients. If only one client has the feature, the last column gives the "
    "reason. `dev/parity/table.py` generates this page from the source code of both clients and from "
    "`dev/parity/rows.py`. A test fails if a public name of a client is not in any row.\n"
)


def patterns(names: str) -> list[str]:
    """The names in one cell, as patterns."""
    return [name.strip() for name in names.split(";") if name.strip()]


def covered(pattern: str, names: set[str]) -> set[str]:
    """The names that match a pattern."""
    return {name for name in names if fnmatchcase(name, pattern)}


def problems() -> list[str]:
    """Names without a row, patterns without a name, and rows that lack a reason."""
    found = []
    all_rows = [row for rows in ROWS.values() for row in rows]
    for side, names in (("python", python_names()), ("swift", swift_names())):
        missing = set(names)
        for row in all_rows:
            for pattern in patterns(getattr(row, side)):
                hits = covered(pattern, names)
                if not hits:
                    found.append(f"{side} has no public {pattern}, which the row {row.what!r} names")
                missing -= hits
        found += [f"{side}'s public {name} is in no row of dev/parity/rows.py" for name in sorted(missing)]
    found += [
        f"the row {row.what!r} does not say why one side has nothing"
        for row in all_rows
        if not (row.python and row.swift) and not row.remark
    ]
    return found


def page() -> str:
    """The content of dev/parity/README.md."""
    lines = [_OPENING]
    for heading, rows in ROWS.items():
        lines += [f"## {heading}", "", "| feature | Python | Swift | note |", "|---|---|---|---|"]
        lines += [_line(row) for row in rows]
        lines.append("")
    return "\n".join(lines).rstrip() + "\n"


def _line(row: Row) -> str:
    cells = [", ".join(f"`{name}`" for name in patterns(names)) for names in (row.python, row.swift)]
    return f"| {row.what} | {' | '.join(cells)} | {row.remark} |"


if __name__ == "__main__":
    PAGE.write_text(page())
    sys.exit("\n".join(problems()) or None)
