"""Test files stand alone, and each belongs to a part that `make test PART=NAME` runs."""

from __future__ import annotations

import os
import re
import subprocess

from kit.cluster import ROOT

FILES = [
    path for folder in ("Tests", "python/tests", "bridge/tests") for path in (ROOT / folder).rglob("*.py")
]
LINES = [line.split() for line in (ROOT / "Tests/parts.txt").read_text().splitlines() if line[:1].isalpha()]
PARTS = sorted({line[0] for line in LINES})
ENTRIES = {entry for line in LINES for entry in line[1:]}


def test_nothing_imports_a_test_file() -> None:
    """By text, because tests also have programs in strings. What files share belongs in Tests/kit."""
    names = {path.stem for path in FILES if path.stem.startswith("test_")} | {"conftest"}
    found = [
        f"{path.relative_to(ROOT)}: {statement}"
        for path in FILES
        for statement in re.findall(r"\b(?:from [\w.]+ )?import [\w., ]+", path.read_text())
        if names.intersection(re.findall(r"\w+", statement))
    ]
    assert found == []


def test_each_python_test_is_in_a_part() -> None:
    patterns = [entry for entry in ENTRIES if "/" in entry]
    assert [pattern for pattern in patterns if not any(ROOT.glob(pattern))] == []
    patterns += [f"Tests/Cluster/{part}" for part in PARTS]
    covered = {path for pattern in patterns for path in ROOT.glob(pattern)}
    assert [path for path in FILES if path.match("test_*") and not covered & {path, *path.parents}] == []


def test_each_swift_test_is_in_a_part() -> None:
    targets = {path.name: path for path in ROOT.glob("Tests/Swift/*/*Tests")}
    assert {entry for entry in ENTRIES if entry.isalnum()} == set(targets)
    for target, suite in (entry.split(".") for entry in ENTRIES if "." in entry and "/" not in entry):
        assert any(f"struct {suite} " in path.read_text() for path in targets[target].rglob("*.swift")), suite


def test_each_swift_suite_is_built_and_run_by_exactly_one_of_the_two_commands() -> None:
    def selection(suite: str) -> list[str]:
        script = f'suite={suite} PART= LONG=; source dev/test-selection.sh; echo "$chosen" "${{targets[@]}}"'
        return subprocess.check_output(["bash", "-c", script], cwd=ROOT, text=True).split()

    selections = [selection("quick"), selection("full")]
    suites = {
        f"{target.name}.{name}"
        for target in ROOT.glob("Tests/Swift/*/*Tests")
        for path in target.rglob("*.swift")
        for name in re.findall(r"struct (\w+Tests)\b", path.read_text())
    }
    assert set(re.findall(r"\w+Tests\.\w+", (ROOT / "Tests/quick.txt").read_text())) <= suites
    for suite in suites:
        # Swift Testing runs a test if its own name or that of its suite matches.
        is_built = [
            suite.partition(".")[0] in targets
            for chosen, *targets in selections
            if re.match(chosen, suite) or re.match(chosen, f"{suite}/test()")
        ]
        assert is_built == [True], suite


def test_an_unknown_part_lists_the_parts() -> None:
    command, environment = [ROOT / "dev/test.sh", "full", "--check-part"], os.environ | {"PART": "cach."}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.partition("exist:")[2].split()) == (2, PARTS)
