"""The ready line of an `isthmus up` that has to wait for another scheduler."""

import sys

import pytest
from kit.cluster import DEADLINE_SECONDS

import isthmus


@pytest.fixture(params=["journal", "redis"])
def state(request, tmp_path):
    return request.getfixturevalue("redis") if request.param == "redis" else str(tmp_path / "state")


def test_only_a_standby_says_so_and_it_prints_one_line(state, cluster):
    def up(name):
        folder = str(cluster.directory / name)
        cluster.start(
            name, "up", "--directory", folder, "--state", state, "--slots", "1", "--python", sys.executable
        )
        return cluster.ready(name)

    first, second = up("first"), up("second")
    assert second.pop("standby") is True
    assert second.keys() == first.keys()
    cluster.kill("first")
    with isthmus.Client(second["address"]) as client:
        assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    assert cluster.log("second").count('"pid":') == 1
    # The lease of a dead leader does not make its successor a standby.
    cluster.kill("second")
    assert "standby" not in up("third")
