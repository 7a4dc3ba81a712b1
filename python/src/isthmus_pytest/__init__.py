"""Fixtures for pytest.

pytest loads this module in each run. So it is no part of the package `isthmus`, and imports that package only
for a test that asks for a client.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from isthmus import Client


@pytest.fixture(scope="session")
def isthmus_settings() -> dict[str, Any]:
    """The arguments of the `Client` in `isthmus_client`. Override this fixture in `conftest.py`."""
    return {}


@pytest.fixture(scope="session")
def isthmus_shared_client(isthmus_settings: dict[str, Any]) -> Iterator[Client]:
    """The client of `isthmus_client`, for fixtures that outlive a test, such as a pool with a model."""
    from isthmus import Client

    client = Client(**isthmus_settings)
    yield client
    client.close()


@pytest.fixture
def isthmus_client(isthmus_shared_client: Client) -> Iterator[Client]:
    """A client whose cluster all tests share. Tasks that the test leaves unfinished are cancelled."""
    yield isthmus_shared_client
    isthmus_shared_client.cancel_all(running=True)
