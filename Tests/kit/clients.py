"""A pytest plugin that keeps the current client from depending on the tests that ran before.

A client that outlives a test is current only if its fixture has entered it, and only in the tests that ask
for that fixture. A test that leaves any other client open fails.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator

import pytest

from isthmus import Client
from isthmus._base import current

#: The clients that fixtures of a wider scope than one test have entered.
_entered_by: dict[pytest.FixtureDef, list[Client]] = {}


def shared(client: Client) -> Client:
    """Let a client outlive the test during which it was made."""
    current.withdraw(client)
    return client


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef) -> Iterator[None]:
    if fixturedef.scope == "function":
        return (yield)
    offered, entered = current.open_clients(), current._entered.get()
    try:
        return (yield)
    finally:
        _entered_by[fixturedef] = [client for client in current._entered.get() if client not in entered]
        for client in current.open_clients():
            if client not in offered:
                shared(client)


def pytest_fixture_post_finalizer(fixturedef: pytest.FixtureDef) -> None:
    _entered_by.pop(fixturedef, None)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Function) -> None:
    for fixture, clients in _entered_by.items():
        if fixture.argname in item.fixturenames:
            for client in clients:
                current.enter(client)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Iterator[None]:
    try:
        yield
    finally:
        # Importing a module of the executor loads its stub, and clients would take this process for one.
        sys.modules.pop("_isthmus", None)
        for client in current._entered.get():
            current.leave(client)
        if current.open_clients():
            # The verdict on a client that was dropped must not depend on when the collector runs.
            gc.collect()
        left = [shared(client) for client in current.open_clients()]
        for client in left:
            client.shutdown(wait=False, cancel_futures=True)
    if left:
        pytest.fail(f"the test has left clients open: {left}", pytrace=False)
