"""What a task can do on the cluster's own workers works on an engine, or the task does not stay there."""

from __future__ import annotations

import os
import signal
import sys
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
from backend_engines import SECONDS
from backend_tasks import function_of_main, hold, started
from kit import function_table
from kit.cluster import BINARY, eventually

import isthmus

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from backend_engines import Engine
    from kit.cluster import Cluster

    from isthmus.client import TaskView

KINDS = {"celery": "background", "dask": "io", "ray": "cpu"}
"""With these, Isthmus itself chooses the engine for a new function."""


def function(body: str) -> Any:
    lines = "".join(f"    {line}\n" for line in body.splitlines())
    return function_of_main(f"import isthmus\ndef f(*args):\n{lines}", "f")


def test_a_task_knows_its_id_and_attempt(client: TaskView) -> None:
    def ask() -> list[Any]:
        from concurrent.futures import ThreadPoolExecutor

        with ThreadPoolExecutor(1) as pool:
            return [isthmus.get_task(), pool.submit(isthmus.get_task).result()]

    for future in [client.submit(ask) for _ in range(20)]:
        found = future.result(SECONDS)
        assert found == [(future.task_id, future.outcome.attempt)] * 2


def test_a_task_may_start_processes(client: TaskView) -> None:
    def use_children() -> Any:
        import multiprocessing

        with multiprocessing.Pool(1) as pool, multiprocessing.get_context("fork").Pool(1) as forked:
            values = pool.map(lambda n: -n, [-1, -2]), forked.apply(isthmus.get_task)
        return values, multiprocessing.get_start_method() == multiprocessing.get_all_start_methods()[0]

    future = client.submit(use_children)
    assert future.result(SECONDS) == (([1, 2], (future.task_id, future.outcome.attempt)), True)


@pytest.mark.engines("celery")
def test_a_task_may_spawn_processes(client: TaskView) -> None:
    body = "import multiprocessing as m\nwith m.get_context('spawn').Pool(1) as p: return p.apply(lambda: 1)"
    assert client.submit(function(body)).result(SECONDS) == 1


def test_the_exit_of_a_task_is_its_exception(client: TaskView) -> None:
    future = client.submit(function("import sys\nsys.exit(15)"))
    error = future.exception(SECONDS)
    assert isinstance(error, SystemExit)
    assert (error.code, future.outcome.attempt) == (15, 1)


@pytest.mark.engines("celery", "futures", "ray")
def test_a_task_runs_again_if_its_process_is_told_to_end(
    client: TaskView, engine: Engine, tmp_path: Path
) -> None:
    def swallow(held: Any) -> Any:
        try:
            return held()
        except BaseException:
            return "interrupted"

    def has_moved_on(future: Any, folder: Path) -> bool:
        return future.done() or len(started(folder)) == 2

    folders = [tmp_path / "plain", tmp_path / "swallowing"]
    for folder, task in zip(folders, [lambda held: held(), swallow], strict=True):
        folder.mkdir()
        future = client.submit(task, hold(str(folder)))
        first = eventually(partial(started, folder), "it has started")[0]
        # A process of a pool has no handler for SIGTERM.
        os.kill(first, signal.SIGINT if engine.name == "futures" else signal.SIGTERM)
        eventually(partial(has_moved_on, future, folder), "it starts again", SECONDS)
        (folder / "gate").touch()
        assert future.exception(SECONDS) is None
        assert [first, future.result()] == started(folder)


@pytest.mark.engines("futures", *KINDS)
def test_the_error_on_a_named_engine_names_the_limit(client: TaskView) -> None:
    with pytest.raises(isthmus.ClusterError, match=r'isthmus\.current.*backend="native"'):
        client.submit(function("isthmus.current()")).result(SECONDS)


@pytest.fixture
def chosen(client: TaskView, engine: Engine, cluster: Cluster) -> Iterator[TaskView]:
    """A new client of the engine and of a native worker. Its tasks go to the engine without naming it."""
    command = ("worker", "--connect", cluster.address, "--slots", "2", "--python", sys.executable)
    engine.run("native", str(BINARY), *command, ONLY_NATIVE="1", PYTHONPATH=str(engine.folder))
    try:
        eventually(lambda: len(engine.nodes()) == 2, "both have joined", SECONDS)
        with isthmus.Client(cluster.address) as other:
            view = other.options(kind=KINDS[engine.name])

            def is_used() -> bool:
                # An earlier test may have made the engine rest.
                future = view.submit(function(f"return {os.urandom(8)!r}"))
                return bool(future.result(SECONDS)) and future.outcome.backend == engine.name

            eventually(is_used, "the engine gets tasks", SECONDS)
            yield view
    finally:
        engine.terminate("native")
        eventually(lambda: len(engine.nodes()) == 1, "the native worker has left", SECONDS)
        engine.kill("native")
        del engine.processes["native"]


@pytest.mark.engines(*KINDS)
def test_a_step_runs_on_the_engine_and_its_job_does_not(
    chosen: TaskView, engine: Engine, cluster: Cluster
) -> None:
    def job(backend: str) -> Any:
        def place(key: str) -> tuple[bool, str]:
            return "ONLY_NATIVE" in os.environ, key

        found = isthmus.step("place", place, isthmus.step_id("place"), backend=backend, fallback=False)
        return found.result(), "ONLY_NATIVE" in os.environ

    with isthmus.Client(cluster.address) as other:
        enqueued = other.enqueue(job, engine.name, kind=KINDS[engine.name])
        assert enqueued.result(SECONDS) == ((False, enqueued.details().steps[0].id), True)


@pytest.mark.engines(*KINDS)
@pytest.mark.parametrize("place", function_table.PLACES)
@pytest.mark.long_cases(
    "ray-module", "ray-notebook", "dask-module", "dask-notebook", "celery-script", "celery-module"
)
def test_each_function_of_the_table_gives_what_its_plain_call_gives(
    chosen: TaskView, engine: Engine, cluster: Cluster, place: str
) -> None:
    function_table.write_table(engine.folder)
    function_table.check_table(place, engine.folder, cluster.address, engine.name)


NESTED = "return isthmus.current().submit(abs, -7).result()"
NEEDS = [
    NESTED,
    f"try: {NESTED}\nexcept BaseException: return 'something else'",
    "from concurrent.futures import ThreadPoolExecutor as Pool\n"
    "return Pool(1).submit(isthmus.current).result().submit(abs, -7).result()",
    "import os\nif 'ONLY_NATIVE' not in os.environ: import not_on_the_engine\nreturn 7",
]
NEEDS_MAIN_THREAD = [
    "import signal\nsignal.signal(signal.SIGALRM, signal.getsignal(signal.SIGALRM))\nreturn 7",
]


@pytest.mark.engines(*KINDS)
@pytest.mark.usefixtures("chosen")
@pytest.mark.long_cases("dask")
def test_a_task_that_meets_a_limit_runs_natively(engine: Engine, cluster: Cluster) -> None:
    for body in NEEDS + NEEDS_MAIN_THREAD * (engine.name == "dask"):
        task = function(body)
        attempts = []
        with isthmus.Client(cluster.address) as other:
            # The scheduler knows a function from its second call on.
            for _ in range(3):
                future = other.options(kind=KINDS[engine.name]).submit(task)
                assert (future.result(SECONDS), future.outcome.backend) == (7, "native"), body
                attempts.append(future.outcome.attempt)
        assert (attempts[0], attempts[-1]) == (2, 1), body


@pytest.mark.engines("dask")
@pytest.mark.usefixtures("chosen")
def test_tasks_run_natively_if_their_initializer_needs_it(cluster: Cluster) -> None:
    with isthmus.Client(cluster.address, initializer=function(NEEDS_MAIN_THREAD[0])) as other:
        future = other.options(kind="io").submit(abs, -1)
        assert future.result(SECONDS) == 1
        assert (future.outcome.backend, future.outcome.attempt) == ("native", 2)


@pytest.mark.engines("dask")
def test_a_task_that_is_not_idempotent_is_only_moved_before_it_starts(chosen: TaskView) -> None:
    once = chosen.options(kind="io", idempotent=False)
    started_there = once.submit(function("return getattr(isthmus, 'current')()"))
    assert isinstance(started_there.exception(SECONDS), isthmus.ClusterError)
    assert (started_there.outcome.backend, started_there.outcome.attempt) == ("dask", 1)
    assert once.submit(function(NESTED)).result(SECONDS) == 7
