"""These tests start the same engines as those of the bridge."""

import sys

import pytest
from kit.cluster import ROOT

sys.path.insert(0, str(ROOT / "bridge/tests/support"))

# It sets the variables of Ray, which must happen before a test imports Ray.
import backend_engines  # noqa: F401

#: Each second with Ray adds one to `make test-full`, which has these tests with Dask.
LONG_WITH_RAY = {
    "test_nodes_come_outlive_their_leader_and_go",
    "test_nodes_that_have_not_joined_are_stopped_at_the_latest_with_the_scheduler",
    "test_no_node_is_left_after_a_kill",
    "test_a_missing_wheel_is_named",
    "test_a_missing_route_is_named",
}


def pytest_itemcollected(item: pytest.Function) -> None:
    if item.originalname in LONG_WITH_RAY and item.get_closest_marker("starts_ray"):
        item.add_marker(pytest.mark.long)
