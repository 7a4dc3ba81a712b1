"""A client says that its initializer does not run for its jobs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from isthmus import Client

if TYPE_CHECKING:
    import pytest


def test_it_warns_once(cluster: Client, caplog: pytest.LogCaptureFixture) -> None:
    for initializer, count in (None, 0), (dict, 1):
        with Client(cluster.address, initializer=initializer, env={"REGION": "eu"}) as client:
            assert [client.enqueue(abs, -1).result() for _ in range(2)] == [1, 1]
        assert caplog.text.count("will run without this client's initializer") == count
