"""A pytest plugin that keeps the default journals of clusters out of the home folder and other tests."""

from __future__ import annotations

import itertools
import os
import tempfile

import pytest

_numbers = itertools.count()
_FOLDER = pytest.StashKey[str]()


def pytest_configure(config: pytest.Config) -> None:
    folder = tempfile.TemporaryDirectory(prefix="isthmus-states-", ignore_cleanup_errors=True)
    config.add_cleanup(folder.cleanup)
    config.stash[_FOLDER] = folder.name


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    os.environ["XDG_STATE_HOME"] = f"{item.config.stash[_FOLDER]}/{next(_numbers)}"
