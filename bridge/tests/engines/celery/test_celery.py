"""Tasks that are already registered in a Celery app, and faults that only Celery has."""

from __future__ import annotations

import importlib
import signal
import sys
from functools import partial
from typing import TYPE_CHECKING, Any

import celery
import pytest
import redis
from backend_engines import SECONDS
from backend_tasks import started
from kit.cluster import eventually

from isthmus._values.pickling.packing import definition_by_name

if TYPE_CHECKING:
    from pathlib import Path

    from backend_engines import Celery, Engine
    from kit.cluster import Cluster

    from isthmus.client import TaskView


@pytest.fixture
def shop(engine: Engine) -> Any:
    """The module of the Celery app, imported into this process."""
    sys.path.append(str(engine.folder))
    return importlib.import_module(engine.address.partition("//")[2].partition(":")[0])


@pytest.mark.engines("celery")
def test_registered_tasks_are_called_by_name(client: TaskView, shop: Any) -> None:
    # The first call includes the function. Later calls only refer to it.
    for _ in range(3):
        total, name = client.submit(shop.total, 3, 4, discount=2).result(SECONDS)
        assert total == 5
        # A request has an ID only if the task was sent as a separate Celery message.
        assert name is not None
    with pytest.raises(ValueError, match="sold out"):
        client.submit(shop.fail, "sold out").result(SECONDS)
    assert "has ignore_result" in str(client.submit(shop.mute).exception(SECONDS))


@pytest.mark.engines("celery")
def test_a_registered_task_warns_of_its_metrics(client: TaskView, engine: Celery, shop: Any) -> None:
    client.submit(shop.count).result(SECONDS)
    assert "the Celery task shop.count has recorded a metric" in (engine.folder / "worker.log").read_text()


def test_a_registered_task_is_a_function_of_its_own() -> None:
    # Otherwise Isthmus would confuse it with other callables when it learns where functions run best.
    def wrap() -> None: ...

    task = celery.Celery("shop").task(name="shop.wrap")(wrap)
    assert b"shop.wrap" in (definition_by_name(task) or b"")


# The task is refused unless the worker is back within 10 s, which a new process may need for its start.
@pytest.mark.timing
@pytest.mark.engines("celery")
def test_a_registered_task_that_was_given_up_does_not_run_later(
    client: TaskView, engine: Celery, shop: Any, tmp_path: Path
) -> None:
    engine.kill("worker", signal.SIGSTOP)
    try:
        future = client.submit(shop.hold, str(tmp_path))
        eventually(lambda: not engine.nodes(), "its first attempt is given up")
    finally:
        engine.kill("worker", signal.SIGCONT)
    eventually(future.running, "the client knows that it runs")
    assert not future.cancel()
    (tmp_path / "gate").touch()
    future.result(SECONDS)
    assert future.outcome is not None
    assert future.outcome.attempt > 1
    assert len(started(tmp_path)) == 1


@pytest.mark.engines("celery")
def test_the_backend_answers_while_redis_is_paused(client: TaskView, engine: Celery) -> None:
    engine.kill("redis", signal.SIGSTOP)
    try:
        future = client.options(idempotent=False).submit(abs, -1)
        for _ in range(3):
            invalid = client.options(backend_options={"colour": "red"}).submit(abs, -1)
            assert "has no option" in str(invalid.exception(10))
    finally:
        engine.kill("redis", signal.SIGCONT)
    assert future.result(SECONDS) == 1


@pytest.mark.engines("celery")
def test_workers_without_our_module_run_registered_tasks(client: TaskView, engine: Celery, shop: Any) -> None:
    engine.kill("backend")
    engine.kill("worker")
    engine.start_worker("plain", "-c", "1")
    engine.start_again("backend")
    try:
        assert client.submit(shop.total, 1, 2).result(SECONDS)[0] == 3
        assert "start every worker with -I" in str(client.submit(abs, -1).exception(SECONDS))
    finally:
        engine.kill("plain")
        engine.kill("backend")
        engine.start_again("worker")
        engine.start_again("backend")
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.engines("celery")
def test_registered_tasks_survive_an_emptied_redis(client: TaskView, engine: Celery, shop: Any) -> None:
    store = shop.app.backend.client
    # The tasks stay in the broker, as behind a long queue.
    engine.kill("worker", signal.SIGSTOP)
    try:
        futures = [client.submit(shop.total, number) for number in range(4)]
        eventually(partial(redis.Redis(port=engine.port).llen, "celery"), "the broker has a task")
        redis.Redis(port=engine.port).delete("celery")
        store.delete(*store.keys("isthmus-*"))
    finally:
        engine.kill("worker", signal.SIGCONT)
    assert [future.result(SECONDS)[0] for future in futures] == list(range(4))


@pytest.mark.engines("celery")
def test_the_engine_is_away_without_a_reader_of_its_queue(
    client: TaskView, engine: Celery, cluster: Cluster
) -> None:
    engine.kill("worker")
    engine.start_worker("other", "-c", "1", "-I", "isthmus_task", "-Q", "slow", "-n", "worker")
    try:
        eventually(lambda: "reads the queue 'celery'" in cluster.log("scheduler"), "the backend tells why")
        eventually(lambda: not engine.nodes(), "the engine leaves")
    finally:
        engine.kill("other")
        engine.start_again("worker")
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.engines("celery")
def test_a_task_that_another_worker_marks_as_revoked_runs_on(
    client: TaskView, shop: Any, tmp_path: Path
) -> None:
    store = shop.app.backend.client
    before = set(store.keys("*:begun"))
    future = client.options(idempotent=False).submit(shop.hold, str(tmp_path))
    (key,) = eventually(lambda: set(store.keys("*:begun")) - before, "it runs")
    shop.app.backend.mark_as_revoked(key.decode().removesuffix(":begun"))
    # The backend reads the mark together with this result.
    client.submit(shop.total, 1).result(SECONDS)
    (tmp_path / "gate").touch()
    assert future.result(SECONDS) is None
