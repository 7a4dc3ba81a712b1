"""A pytest plugin that runs the graphs of Dask's own tests on a cluster, whichever scheduler they name."""

from __future__ import annotations

import os
from collections.abc import Iterator

import dask
import dask.base
import dask.multiprocessing
import dask.threaded
import pytest

import isthmus

dask.threaded.get = dask.local.get_sync = dask.multiprocessing.get = isthmus.dask_get
for _name in dask.base.named_schedulers:
    dask.base.named_schedulers[_name] = isthmus.dask_get


@pytest.fixture(scope="session")
def client() -> Iterator[isthmus.Client]:
    with isthmus.Client(os.environ["ISTHMUS_TEST_ADDRESS"]) as client:
        yield client


@pytest.fixture(autouse=True)
def default(client: isthmus.Client) -> Iterator[None]:
    """Replace the default schedulers of collections, which are used if a test names no scheduler."""
    # The tests of bags expect the shuffle of the local schedulers.
    with dask.config.set({"dataframe.shuffle.method": "disk"}, scheduler=isthmus.dask_get):
        yield
