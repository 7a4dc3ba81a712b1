"""Other hosts on this machine, which are network namespaces."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest
from benchmarks.soak.hosts import Host, network

from kit.cluster import Cluster
from kit.needs import require

#: Each test has a network of its own, so all can use the same addresses.
FIRST_ADDRESS = "10.199.8.1"


def run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True)


@pytest.fixture
def second_host(cluster: Cluster) -> Iterator[Host]:
    """One of two connected hosts. The cluster starts its processes on the other, at `FIRST_ADDRESS`."""
    require("namespaces", "iproute2")
    with network(["first", "second"]) as hosts:
        assert hosts["first"].address == FIRST_ADDRESS
        cluster.prefix = tuple(hosts["first"].prefix)
        yield hosts["second"]
