"""The table in Tests/Mutants/README.md, with a row for each mutant in alphabetical order."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass

from build import ROOT

PAGE = ROOT / "Tests/Mutants/README.md"
HEAD = "| mutant | found by | what was seen | at |\n|---|---|---|---|\n"


@dataclass
class Row:
    name: str
    found_by: str
    seen: str
    commit: str

    def __str__(self) -> str:
        return f"| {self.name} | {self.found_by} | {self.seen} | {self.commit} |"


def read_rows() -> dict[str, Row]:
    """The rows of the last runs, by the names of the mutants."""
    lines = PAGE.read_text().split(HEAD)[1].splitlines()
    table = [line for line in lines if line.startswith("| ")]
    return {row.name: row for row in (Row(*line.strip("| ").split(" | ")) for line in table)}


def write_rows(rows: dict[str, Row]) -> None:
    before = PAGE.read_text().split(HEAD)[0]
    PAGE.write_text(before + HEAD + "".join(f"{rows[name]}\n" for name in sorted(rows)))


def commit() -> str:
    command = ["git", "rev-parse", "--short", "HEAD"]
    return subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout.strip()
