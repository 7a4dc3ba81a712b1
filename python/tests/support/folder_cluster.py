"""One cluster for all files of a folder whose `conftest.py` imports these names.

It suits tests whose executors take longer to import their libraries than to run the tasks of a file.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from isthmus import Client


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.xdist_group(f"folder-{item.path.parent.name}"))


@pytest.fixture(scope="package")
def cluster() -> Iterator[Client]:
    client = Client(slots=2)
    yield client
    # A failed test may have left tasks that never end.
    client.cancel_all(running=True)
    client.shutdown()
