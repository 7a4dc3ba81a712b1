"""The folders of the Python tests are those of the packages that they test."""

from pathlib import Path

import pytest
from kit.cluster import ROOT

#: The tests of the whole installation and of the manual, which belong to no folder of a package.
OTHERS = {"python/tests/install", "python/tests/manual"}


@pytest.mark.parametrize(
    ("tests", "package"),
    [("python/tests", "python/src/isthmus"), ("bridge/tests", "bridge/src/isthmus_bridge")],
    ids=["client", "bridge"],
)
def test_each_test_lies_in_a_folder_that_is_named_like_one_of_its_package(tests, package):
    sources = {module.parent.relative_to(ROOT / package) for module in (ROOT / package).glob("*/**/*.py")}
    allowed = {Path(tests, *(name.lstrip("_") for name in folder.parts)) for folder in sources}
    folders = {file.parent.relative_to(ROOT) for file in (ROOT / tests).rglob("test_*.py")}
    assert folders
    assert sorted({str(folder) for folder in folders - allowed} - OTHERS) == []
