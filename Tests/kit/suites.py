"""A pytest plugin that divides the tests between `make test` and `make test-full`.

`--suite quick` has the tests of the files in Tests/quick.txt, except those that are marked `full`, `long` or
`timing`, or need more than `dev/setup.sh --quick-tests` installs. `--suite full` has all others. What is
built or installed plays no part, because that may change between the two runs.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from kit import needs

LIST = "Tests/quick.txt"
#: Those of `needs.NEEDS` that `dev/setup.sh --quick-tests` installs.
QUICK_NEEDS = {"redis"}

_FILES = pytest.StashKey[set[Path]]()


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
    return item.path in item.config.stash[_FILES] and not any(
        marker.name in {"full", "long", "timing"}
        or (marker.name == "needs" and set(marker.args) - QUICK_NEEDS)
        for marker in item.iter_markers()
    )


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
    config.stash[_FILES] = listed_files(config.rootpath)
    if config.option.suite == "quick":
        needs.WITHHELD.update(needs.NEEDS.keys() - QUICK_NEEDS)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> Unlisted | None:
    """Unlike `pytest_ignore_collect`, this is also called for a file that the command line names."""
    if parent.config.option.suite == "quick" and module_path not in parent.config.stash[_FILES]:
        return Unlisted.from_parent(parent, path=module_path)
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.suite:
        wanted = config.option.suite == "quick"
        config.hook.pytest_deselected(items=[item for item in items if is_quick(item) != wanted])
        items[:] = [item for item in items if is_quick(item) == wanted]
