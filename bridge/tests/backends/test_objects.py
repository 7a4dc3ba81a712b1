"""Tasks and canvases of Celery, and remote functions and classes of Ray, with and without their engines."""

from __future__ import annotations

import importlib
import logging
import os
import sys
from functools import partial
from operator import neg
from typing import TYPE_CHECKING, Any

import celery
import dask
import pytest
from backend_engines import SECONDS
from backend_tasks import started
from kit.cluster import eventually

import isthmus
from isthmus_bridge.engines.ray.calls import Body

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from backend_engines import Engine
    from kit.cluster import Cluster

    from isthmus.client import Client, TaskView


@pytest.fixture
def plain(client: TaskView, cluster: Cluster) -> Iterator[Client]:
    """A client that names no backend."""
    made = cluster.client()
    yield made
    made.close()


@pytest.fixture
def shop(engine: Engine) -> Any:
    sys.path.append(str(engine.folder))
    return importlib.import_module(engine.address.partition("//")[2].partition(":")[0])


@pytest.fixture
def ray() -> Any:
    return importlib.import_module("ray")


@pytest.mark.engines("celery")
def test_a_celery_task_has_its_retries_and_hooks_on_every_path(
    plain: Client, shop: Any, tmp_path: Path
) -> None:
    wanted = set()

    def path(name: object) -> str:
        wanted.add(str(name))
        return str(tmp_path / str(name))

    list(plain.options(backend="celery").map(shop.note, map(path, range(4))))
    list(plain.options(kind="background").map(shop.note.s(), map(path, range(4, 8)), chunksize=4))
    plain.submit(partial(shop.note, path("partial"))).result(SECONDS)
    plain.compute(isthmus.task(shop.note).delayed(path("node"))).result(SECONDS)
    plain.compute(dask.delayed(shop.note)(path("delayed"))).result(SECONDS)
    plain.get({"a": (str, (shop.note, (str, path("nested"))))}, "a")
    plain.enqueue(shop.note, path("job")).result(SECONDS)
    queue = plain.queue("notes")
    queue.serve(shop.note.s())
    queue.put(path("served"))
    schedule = plain.schedule("notes", 1, shop.note, path("scheduled"))
    try:
        eventually(lambda: set(os.listdir(tmp_path)) == wanted, "on_success has run for each")
    finally:
        schedule.remove()
        queue.delete()


@pytest.fixture
def _own_worker(engine: Engine, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setitem(cluster.environment, "PYTHONPATH", str(engine.folder))
    worker = cluster.worker(name="own")
    yield
    cluster.expected_dead.add("own")
    worker.terminate()
    worker.wait(SECONDS)


@pytest.mark.engines("celery")
@pytest.mark.usefixtures("_own_worker")
def test_what_celery_cannot_take_runs_as_a_plain_function_only_on_request(plain: Client, shop: Any) -> None:
    for view in (plain.options(cache=True), plain.options(concurrency=2, mode="thread")):
        with pytest.raises(ValueError, match=r"cannot go to Celery.*cache and concurrency"):
            view.submit(shop.add, 1, 2).result(SECONDS)
        assert view.options(backend="native").submit(shop.add, 1, 2).result(SECONDS) == 3
    native = plain.options(backend="native")
    assert list(native.map(shop.add.s(1).set(ignore_result=True), [2, 3])) == [3, 4]
    for function in (shop.mute, shop.mute.s(), partial(shop.mute)):
        with pytest.raises(ValueError, match=r"cannot go to Celery.*ignore_result"):
            plain.submit(function).result(SECONDS)
        assert native.submit(function).result(SECONDS) == shop.mute()
    with pytest.raises(ValueError, match=r"cannot go to Celery.*ignore_result"):
        plain.compute(dask.delayed(shop.mute)()).result(SECONDS)


@pytest.mark.engines("celery")
def test_a_canvas_gives_its_value(plain: Client, client: TaskView, shop: Any) -> None:
    # This client has connected before the engine.
    assert client.options(backend=None).submit(shop.total.s(1)).result(SECONDS)[1] is not None
    add, pair = shop.add, celery.group(shop.add.s(1, 1), shop.add.s(2, 2))
    cases = [
        (add.s(1, 2) | add.s(4), 7),
        (pair, [2, 4]),
        (celery.group(add.s(n, n) for n in range(3)), [0, 2, 4]),
        (celery.group([]), []),
        (celery.chord(pair, shop.add_up.s()) | add.s(1), 7),
        (add.s(1, 1) | celery.group(add.s(1), add.s(2) | add.s(5)), [3, 9]),
        (shop.mute.si() | add.si(1, 1), 2),
        (add.chunks([(1, 1), (2, 2), (3, 3)], 2), [[2, 4], [6]]),
        (add.starmap([(1, 1), (2, 2)]), [2, 4]),
        (add.s(1, 2).set(countdown=0.1, queue="slow"), 3),
        (celery.signature("shop.add", (plain.submit(abs, -1), 2)), 3),
    ]
    assert plain.gather([plain.submit(one) for one, _ in cases], SECONDS) == [value for _, value in cases]
    assert list(plain.map(add.s("b") | add.s("c"), "xy")) == ["xbc", "ybc"]
    assert plain.submit(neg, plain.submit(add.s(1) | add.s(2), 3)).result(SECONDS) == -6


@pytest.mark.engines("celery")
def test_a_canvas_fails_with_the_reason(plain: Client, shop: Any, tmp_path: Path) -> None:
    first, fail = shop.add.si(1, 2), shop.fail.si("sold out")
    for canvas, words in [
        (first | fail | first, "sold out"),
        (celery.chord([first, fail], shop.add_up.s()), "sold out"),
        (first | shop.mute.si(), "has ignore_result"),
        (first | shop.add.s(1).set(queue="unread"), "reads the queue 'unread'"),
        (first | celery.signature("shop.unknown"), "shop.unknown"),
    ]:
        assert words in str(plain.submit(canvas).exception(SECONDS))
    held = plain.submit(first | shop.hold.si(str(tmp_path)))
    (pid,) = eventually(lambda: started(tmp_path), "its second step runs")
    held.cancel(running=True)
    eventually(lambda: not os.path.exists(f"/proc/{pid}"), "the step is stopped")
    late = plain.options(timeout=0.1).submit(first | shop.add.s(1).set(countdown=SECONDS))
    assert isinstance(late.exception(SECONDS), isthmus.TaskTimeout)


@pytest.mark.engines("celery")
def test_without_celery_the_bodies_run_only_on_request(shop: Any) -> None:
    with isthmus.Client(slots=1) as alone:
        native = alone.options(backend="native")
        for function in (shop.add.s(2) | shop.add.s(4), shop.add.s(6), partial(shop.add, 6)):
            with pytest.raises(ValueError, match="Celery is no backend"):
                alone.submit(function, 1).result(SECONDS)
            assert native.submit(function, 1).result(SECONDS) == 7
        assert list(native.map(shop.add, [1, 2], [3, 4])) == [4, 6]


@pytest.mark.engines("ray", "native")
def test_a_remote_function_keeps_its_options(plain: Client, engine: Engine, ray: Any, tmp_path: Path) -> None:
    @ray.remote(max_retries=2, retry_exceptions=[KeyError])
    def flaky(path: Path, error: type[Exception]) -> int:
        with path.open("a") as file:
            file.write("x")
        if len(path.read_text()) < 3:
            raise error
        return 3

    future = plain.submit(flaky, tmp_path / "a", KeyError)
    assert (future.result(SECONDS), future.outcome and future.outcome.backend) == (3, engine.name)
    assert type(plain.submit(flaky, tmp_path / "b", OSError).exception(SECONDS)) is OSError
    assert (
        type(plain.submit(flaky.options(max_retries=0), tmp_path / "c", KeyError).exception(SECONDS))
        is KeyError
    )
    read = ray.remote(runtime_env={"env_vars": {"SEED": "1"}})(lambda name: os.environ[name])
    assert list(plain.map(read, ["SEED"] * 2)) == ["1"] * 2
    if engine.name == "native":
        assert list(plain.stream(ray.remote(lambda: (yield 1)))) == [1]
        assert plain.gang(ray.remote(lambda _: 1), size=1) == [1]
    assert plain.get({"a": (int, (read, "SEED"))}, "a") == 1
    assert plain.enqueue(read.options(scheduling_strategy="SPREAD"), "SEED").result(SECONDS) == "1"
    with pytest.raises(ValueError, match="Ray's option accelerator_type"):
        plain.submit(read.options(accelerator_type="A100"))


@pytest.mark.engines("native", "ray")
def test_max_calls_limits_the_calls_of_a_process(plain: Client, ray: Any) -> None:
    once = ray.remote(max_calls=1)(lambda _: os.getpid())
    assert len(set(plain.map(once, range(3), timeout=SECONDS))) == 3


@pytest.mark.engines("ray")
def test_ray_reserves_the_resources_of_a_remote_function(plain: Client, ray: Any) -> None:
    @ray.remote(num_gpus=1, resources={"licence": 1})
    def granted() -> Any:
        return ray.get_runtime_context().get_assigned_resources()

    assert plain.submit(granted.options(num_cpus=2)).result(SECONDS) == {"CPU": 2, "GPU": 1, "licence": 1}


@pytest.mark.engines("native")
def test_a_remote_class_is_an_actor(plain: Client, ray: Any) -> None:
    @ray.remote(max_restarts=1, runtime_env={"env_vars": {"SEED": "1"}})
    class Counter:
        def __init__(self, count: int) -> None:
            self.count = count

        def add(self) -> int:
            self.count += int(os.environ["SEED"])
            return self.count

        def crash(self) -> None:
            os._exit(1)

    counter = plain.actor(Counter.options(name="counter"), 5)  # type: ignore[attr-defined]
    assert plain.get_actor("counter").add().result(SECONDS) == 6
    assert counter.crash().exception(SECONDS)
    assert counter.add().result(SECONDS) == 6
    with pytest.raises(TypeError, match=r"client\.actor"):
        plain.submit(Counter, 1)
    with pytest.raises(ValueError, match="only Ray can provide pip"):
        plain.actor(Counter.options(runtime_env={"pip": ["six"]}), 1)  # type: ignore[attr-defined]


def test_a_remote_function_cannot_start_a_ray(monkeypatch: pytest.MonkeyPatch) -> None:
    hook = importlib.import_module("ray._private.auto_init_hook")
    monkeypatch.setattr(hook, "enable_auto_connect", True)
    assert Body(lambda: hook.enable_auto_connect)() is False


@pytest.mark.engines("native")
def test_the_tasks_of_an_installed_app_are_refused(plain: Client) -> None:
    app = celery.Celery("installed", set_as_current=False)
    importlib.import_module("isthmus.celery").install(app, plain.address)

    @app.task(shared=False)  # type: ignore[untyped-decorator]
    def one() -> int:
        return 1

    for function in (one, one.s() | one.si(), celery.group(one.s()), celery.chord([one.s()], one.si())):
        for send in (plain.submit, plain.options(backend="celery").submit, plain.enqueue):
            with pytest.raises(ValueError, match=r"call its delay\(\)"):
                send(function)


@pytest.mark.engines("futures")
def test_a_library_may_wrap_the_factory_of_log_records(client: TaskView) -> None:
    def log() -> None:
        inner = logging.getLogRecordFactory()
        logging.setLogRecordFactory(lambda *args, **kwargs: inner(*args, **kwargs))
        logging.getLogger("shop").warning("sold out")

    # One of the two processes gets a second call.
    for _ in range(3):
        future = client.submit(log)
        assert future.result(SECONDS) is None
        assert future.output.log.count("sold out") == 1
