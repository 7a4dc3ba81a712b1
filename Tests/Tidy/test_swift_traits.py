"""A plain `swift test` starts all suites at once, in a debug build, and perhaps without `.venv`."""

from __future__ import annotations

import re
from collections.abc import Iterator

from kit.cluster import ROOT

FILES = {path: path.read_text() for path in (ROOT / "Tests/Swift").rglob("*.swift")}


def suites() -> Iterator[tuple[str, str]]:
    """The name and the attributes of each type with tests, and of each test outside of a type."""
    for path, text in FILES.items():
        target = path.relative_to(ROOT).parts[3]
        # An extension has the traits of its type.
        heads = r"^(@(?:Suite|Test)\b[^{]*?)?(?:\w+ )*(?:struct|class|actor|enum|func) (`.*?`|\w+)"
        for head in re.finditer(heads, text, re.MULTILINE):
            rest = text[head.start() :]
            is_one_line = rest.partition("\n")[0].endswith("}")
            if head[1] or (not is_one_line and "@Test" in rest.partition("\n}")[0]):
                yield f"{target}.{head[2]}", head[1] or ""


SUITES = dict(suites())


def test_each_suite_says_what_may_run_beside_it():
    assert len(SUITES) > 100
    found = [name for name, traits in SUITES.items() if not re.search(r"\.(exclusive|clockless)\b", traits)]
    assert found == [], "add `@Suite(.exclusive)`, or `@Suite(.clockless)` if it uses no real clock"


def test_only_the_targets_that_run_under_load_are_clockless():
    pattern = re.search(r"(?m)^clockless='(.*)'", (ROOT / "dev/test.sh").read_text())[1]
    clockless = [name for name, traits in SUITES.items() if ".clockless" in traits]
    assert clockless
    assert [name for name in clockless if not re.match(pattern, name)] == [], "use `.exclusive`"


def test_a_suite_that_is_too_slow_for_the_quick_build_is_so_in_any_debug_build():
    excluded = re.findall(r"(?<!\S)-(\w+\.\w+)", (ROOT / "Tests/quick.txt").read_text())
    assert excluded
    assert [name for name in excluded if ".slowInDebug" not in SUITES[name]] == []


def test_a_file_that_starts_a_cluster_says_so():
    starts = re.compile(r"SharedCluster\.client|Build\.makeEmbedded|PythonInterpreter\.shared")
    tests = {path: text for path, text in FILES.items() if "@Test" in text and starts.search(text)}
    assert tests
    assert [path.name for path, text in tests.items() if ".needs(.cluster)" not in text] == []


def test_no_test_names_the_folder_of_a_build_or_of_an_environment():
    found = [path.name for path, text in FILES.items() if re.search(r"\.(build|venv)/", text)]
    assert found == [], "use `Build.product` or `Machine`"
