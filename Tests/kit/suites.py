"""A pytest plugin that divides the tests between `make test` and `make test-full`.

`--suite quick` has the tests of the files in Tests/quick.txt, except those that are marked `full`, `long` or
`timing`, or need more than `dev/setup.sh --quick-tests` installs. `--suite full` has all others. What is
built or installed plays no part, because that may change between the two runs.

A run without `--suite` leaves out the `long` tests. On the quick build it keeps to the quick suite, and to
the files that the command line names. Naming a test, or its marker with `-m`, brings it back.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from kit import needs
from kit.cluster import BUILD

LIST = "Tests/quick.txt"
#: Those of `needs.NEEDS` that `dev/setup.sh --quick-tests` installs.
QUICK_NEEDS = {"redis"}

_FILES = pytest.StashKey[set[Path]]()
#: The lines for the list at the end of a run without `--suite`.
_BEYOND_QUICK = f"what is not in {LIST}, or needs more than the quick build: run `make test-full`"
_LONG = "tests with the marker `long`: add `-m long`, or run `make test-full LONG=1`"


def listed_files(root: Path) -> set[Path]:
    """The Python files of the list. Its entries without a slash name Swift tests."""
    lines = (root / LIST).read_text().splitlines()
    files: set[Path] = set()
    for entry in (word for line in lines for word in line.partition("#")[0].split() if "/" in word):
        found = [path for path in root.glob(entry) if path.match("test_*.py")]
        if not found:
            raise pytest.UsageError(f"{LIST} has {entry}, which matches no test file")
        files.update(found)
    return files


def is_quick(item: pytest.Item) -> bool:
    """Whether the test belongs to the quick suite."""
    return item.path in item.config.stash[_FILES] and not _markers_beyond_quick(item)


def _markers_beyond_quick(item: pytest.Item) -> set[str]:
    return {
        marker.name
        for marker in item.iter_markers()
        if marker.name in {"full", "long", "timing"}
        or (marker.name == "needs" and set(marker.args) - QUICK_NEEDS)
    }


def _arguments(config: pytest.Config) -> list[tuple[Path, str]]:
    """The paths of the command line, each with what follows its `::`."""
    parts = (argument.partition("::") for argument in config.args)
    return [((config.invocation_params.dir / path).resolve(), test) for path, _, test in parts]


def _reason_to_leave_out(item: pytest.Item) -> str | None:
    """For a run without `--suite`."""
    config = item.config
    markers = _markers_beyond_quick(item) - set(re.findall(r"\w+", config.option.markexpr))
    if BUILD != "quick":
        markers &= {"long"}
    if not markers:
        return None
    name = item.name.partition("[")[0]
    if name in re.findall(r"\w+", config.option.keyword) or any(
        path == item.path.resolve() and test.partition("[")[0].rpartition("::")[2] == name
        for path, test in _arguments(config)
    ):
        return None
    return _LONG if "long" in markers and BUILD != "quick" else _BEYOND_QUICK


class Unlisted(pytest.File):
    """A file that is not imported, because its packages may be missing."""

    def collect(self) -> list[pytest.Item]:
        return []


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=("quick", "full"), help="the tests of `make test`, or all others")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "full: needs the whole build, further packages or speed, so `make test` leaves it out"
    )
    config.addinivalue_line("markers", "long_cases(*ids): the cases whose ids begin like these are `long`")
    config.stash[_FILES] = listed_files(config.rootpath)
    if config.option.suite == "quick":
        needs.WITHHELD.update(needs.NEEDS.keys() - QUICK_NEEDS)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> Unlisted | None:
    """Unlike `pytest_ignore_collect`, this is also called for a file that the command line names."""
    config = parent.config
    if config.option.suite == "full" or module_path in config.stash[_FILES]:
        return None
    if not config.option.suite:
        if BUILD != "quick" or module_path.resolve() in dict(_arguments(config)):
            return None
        # pytest also looks at the neighbours of a file that is named.
        if any(path in module_path.resolve().parents for path, _ in _arguments(config)):
            needs.leave_out(config, _BEYOND_QUICK)
    return Unlisted.from_parent(parent, path=module_path)


def pytest_itemcollected(item: pytest.Item) -> None:
    """The cases that a fixture makes, such as the engines, cannot be marked with `pytest.param`."""
    for marker in item.iter_markers("long_cases"):
        if item.name.partition("[")[2].startswith(marker.args):
            item.add_marker("long")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.suite:
        wanted = config.option.suite == "quick"
        config.hook.pytest_deselected(items=[item for item in items if is_quick(item) != wanted])
        items[:] = [item for item in items if is_quick(item) == wanted]
        return
    reasons = {item: reason for item in items if (reason := _reason_to_leave_out(item))}
    for reason in set(reasons.values()):
        needs.leave_out(config, reason)
    config.hook.pytest_deselected(items=list(reasons))
    items[:] = [item for item in items if item not in reasons]
