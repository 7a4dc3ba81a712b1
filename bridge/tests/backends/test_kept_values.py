"""Values that stay in an engine between two calls."""

from __future__ import annotations

import pickle
from typing import TYPE_CHECKING, Any

import pytest
from backend_engines import SECONDS
from kit.cluster import eventually

from isthmus_bridge.backends import base, loading
from isthmus_bridge.pickles import dependencies
from isthmus_bridge.tasks.calls import PICKLE

if TYPE_CHECKING:
    from collections.abc import Iterator

    from backend_engines import Engine

    from isthmus.client import TaskView

ENGINES = ["dask", "ray"]
SIZE = 200_000
#: What the backend has of the value. If a call sees something else, the value came from the engine.
OTHER = (PICKLE, pickle.dumps(b"other"), ())


class FirstValue:
    """Pickled as the first value that a call depends on."""

    def __reduce__(self) -> Any:
        return dependencies.dependency, (0,)


class Backend:
    """A second backend of the same engine, which runs one call at a time."""

    def __init__(self, address: str) -> None:
        self.backend = loading.load(address)
        eventually(lambda: self.backend.health().is_ready, "the backend is ready")

    def run(self, function: Any, argument: Any, *, kept: Any = None, attempt: int = 1) -> base.Outcome:
        """Call the function. The argument may be a `FirstValue`, which is `kept` in the engine."""
        call = base.Call(
            base.CallId(1, 1, attempt),
            None,
            (PICKLE, pickle.dumps((function, (argument,), {})), ()),
            (OTHER,),
            kept=() if kept is None else (kept,),
        )
        self.backend.submit([call])
        (outcome,) = eventually(self.backend.outcomes, "the call ends")
        return outcome


@pytest.fixture
def backend(client: TaskView, engine: Engine) -> Iterator[Backend]:
    """A backend of an engine that has started, because `client` has used it."""
    backend = Backend(engine.address)
    yield backend
    backend.backend.close()


def value(outcome: base.Outcome) -> Any:
    assert outcome.status == base.VALUE, outcome
    _, _, data, buffers = outcome.parts[0]
    return pickle.loads(data, buffers=buffers)


@pytest.mark.engines(*ENGINES)
def test_a_large_value_is_not_sent_to_the_engine_again(backend: Backend) -> None:
    made = backend.run(bytes, SIZE)
    assert value(backend.run(len, FirstValue(), kept=made.kept)) == SIZE
    # If the first attempt failed, the engine may have lost the value.
    assert value(backend.run(len, FirstValue(), kept=made.kept, attempt=2)) == len(b"other")


@pytest.mark.engines("dask")
def test_a_call_is_returned_unstarted_if_the_engine_has_lost_its_value(backend: Backend) -> None:
    made = backend.run(bytes, SIZE)
    made.kept.handle.cancel(force=True)
    outcome = backend.run(len, FirstValue(), kept=made.kept)
    assert outcome.is_given_back
    assert not outcome.may_have_run


@pytest.mark.engines("dask")
def test_dask_passes_the_value_of_a_task_on(client: TaskView) -> None:
    def count_inputs(value: bytes) -> tuple[int, list[int]]:
        from distributed import get_worker

        return len(value), [len(task.dependencies) for task in get_worker().state.executing]

    def count_in_one_session():
        made = client.submit(bytes, SIZE)
        counted = client.submit(count_inputs, made)
        counts, _ = counted.result(SECONDS), made.result(SECONDS)
        return (counted.outcome.worker, counted.outcome.attempt) == (made.outcome.worker, 1) and counts

    # While Dask replaces a worker that an earlier test has killed, the backend worker starts new sessions.
    # Each knows only its own values.
    assert eventually(count_in_one_session, "both tasks run in one session") == (SIZE, [1])
