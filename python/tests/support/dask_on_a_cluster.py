"""A pytest plugin that runs the graphs of Dask's own tests on a cluster, whichever scheduler they name.

`ISTHMUS_TEST_ADDRESS` names the cluster. For comparisons, `DASK_TEST_ADDRESS` names one of `distributed`.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Generator, Iterator
from typing import Any

import dask
import dask.base
import dask.multiprocessing
import dask.threaded
import pytest

import isthmus

_scheduler: Callable[..., Any] = isthmus.dask_get
_graphs = 0


def get(graph: Any, keys: Any, **options: Any) -> Any:
    """Compute a graph on the cluster, and count it."""
    global _graphs  # noqa: PLW0603
    _graphs += 1
    return _scheduler(graph, keys, **options)


# `assert_eq` names the scheduler "sync".
dask.get = dask.threaded.get = dask.local.get_sync = get
# Another object, because Dask uses locks of `multiprocessing` if the scheduler is this function.
dask.multiprocessing.get = functools.partial(get)
for _name in dask.base.named_schedulers:
    dask.base.named_schedulers[_name] = get


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--first-cases", action="store_true", help="one parametrisation of each test function")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--first-cases"):
        first: dict[str, pytest.Item] = {}
        for item in items:
            first.setdefault(item.nodeid.partition("[")[0], item)
        items[:] = first.values()


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main() -> Generator[None, Any, Any]:
    """Connect before the tests are collected, because some modules compute when they are imported."""
    global _scheduler  # noqa: PLW0603
    if address := os.environ.get("DASK_TEST_ADDRESS"):
        import distributed

        with distributed.Client(address) as other:
            _scheduler = other.get
            return (yield)
    with isthmus.Client(os.environ["ISTHMUS_TEST_ADDRESS"]):
        return (yield)


@pytest.fixture(autouse=True)
def default_scheduler(request: pytest.FixtureRequest) -> Iterator[None]:
    """Replace the default schedulers of collections, and report how many graphs the test has computed."""
    before = _graphs
    with dask.config.set(scheduler=get):
        yield
    request.node.user_properties.append(("graphs", _graphs - before))
