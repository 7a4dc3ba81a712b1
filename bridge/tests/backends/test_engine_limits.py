"""What a backend does with a call that needs the cluster's own workers and cannot simply start again."""

from __future__ import annotations

import contextlib
import itertools
import pickle
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from typing import TYPE_CHECKING, Any

import cloudpickle
import pytest
from backend_tasks import function_of_main
from kit.cluster import eventually

from isthmus_bridge.backends import base
from isthmus_bridge.backends.futures import FuturesBackend
from isthmus_bridge.tasks.calls import PICKLE

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

SOURCE = """
import isthmus
from isthmus import get_client

def note(path):
    with open(path, "a") as file:
        file.write("x")

def direct(path):
    note(path)
    return isthmus.current()

def imported(path):
    note(path)
    return get_client()

def indirect(path):
    return direct(path)

def catching(path):
    try:
        return direct(path)
    except isthmus.ClusterError:
        return "alone"
"""


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Any]:
    """Runs a function of `SOURCE`. Returns its outcome, and how many calls have started so far."""
    numbers, log = itertools.count(1), tmp_path / "starts"
    log.touch()

    def run_one(name: str, **how: bool) -> tuple[base.Outcome, int]:
        arguments = cloudpickle.dumps((function_of_main(SOURCE, name), (str(log),), {}))
        backend.submit([base.Call(base.CallId(1, next(numbers), 1), None, (PICKLE, arguments, ()), **how)])
        return eventually(backend.outcomes, "the call ends")[0], len(log.read_text())

    pool = partial(ProcessPoolExecutor, 1, get_context("spawn"))
    with contextlib.closing(FuturesBackend(pool, 1)) as backend:
        eventually(lambda: backend.health().is_ready, "the backend is ready")
        yield run_one


@pytest.mark.parametrize("name", ["direct", "imported"])
def test_a_call_that_is_not_idempotent_is_moved_before_it_starts(run: Any, name: str) -> None:
    outcome, starts = run(name, can_move=True, is_idempotent=False)
    assert (outcome.status, outcome.reason, starts) == (base.REFUSED, base.UNSERVABLE, 0)


def test_once_it_has_started_only_later_calls_are_moved(run: Any) -> None:
    outcome, starts = run("indirect", can_move=True, is_idempotent=False)
    assert (outcome.status, outcome.reason, starts) == (base.EXCEPTION, base.NO_REASON, 1)
    assert 'backend="native"' in str(pickle.loads(outcome.parts[0][2]))
    outcome, starts = run("indirect", can_move=True, is_idempotent=False)
    assert (outcome.status, starts) == (base.REFUSED, 1)


def test_a_call_that_cannot_be_moved_may_handle_the_error(run: Any) -> None:
    for count in (1, 2):
        outcome, starts = run("catching", can_move=False)
        assert (pickle.loads(outcome.parts[0][2]), starts) == ("alone", count)
