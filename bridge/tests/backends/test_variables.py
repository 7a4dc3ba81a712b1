"""Each client of a backend has its own `env`, also in modules that read it when they are imported."""

import contextlib
import os

import pytest
from backend_engines import FOREIGN, SECONDS
from backend_tasks import function_of_main
from kit.cluster import eventually, is_alive

import isthmus
from isthmus_bridge.backends.own_processes import IDLE_DIGESTS_MAX

SOURCE = """
import importlib, os, pathlib, sys, time

def read(folder):
    sys.path.append(folder)
    return importlib.import_module("regional").DATABASE, os.getenv("DATABASE"), os.getpid()

def hold(folder):
    try:
        pathlib.Path(folder, str(os.getpid())).touch()
        while True:
            time.sleep(0.01)
    finally:
        pathlib.Path(folder, "stopped").touch()
"""
read, hold = (function_of_main(SOURCE, name) for name in ("read", "hold"))


@pytest.fixture
def with_env(client, cluster, engine):
    with contextlib.ExitStack() as stack:

        def connect(**env):
            other = stack.enter_context(isthmus.Client(cluster.address, env=env))
            return other.options(backend=engine.name, fallback=False)

        yield connect


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    place = tmp_path_factory.mktemp("settings")
    (place / "regional.py").write_text("import os; DATABASE = os.getenv('DATABASE')")
    return str(place)


@pytest.mark.engines(*FOREIGN)
def test_each_client_gets_its_own_value(with_env, folder):
    views = {name: with_env(DATABASE=name) for name in ("production", "staging")} | {None: with_env()}
    for _ in range(3):
        for name, view in views.items():
            assert view.submit(read, folder).result(SECONDS)[:2] == (name, name)
    large = bytearray(b"x" * (2 << 20))
    made = views["staging"].submit(bytearray, large)
    assert views["staging"].submit(len, made).result(SECONDS) == len(large)


@pytest.mark.engines("celery", "dask")
def test_such_a_call_is_stopped_and_survives_a_crash(with_env, tmp_path):
    view = with_env(DATABASE="production")
    future = view.submit(hold, str(tmp_path))
    eventually(lambda: os.listdir(tmp_path), "the call starts", SECONDS)
    future.cancel(running=True)
    eventually((tmp_path / "stopped").exists, "the call stops", SECONDS)
    with pytest.raises(isthmus.TaskTimeout):
        view.options(timeout=0.2).submit(hold, str(tmp_path)).result(SECONDS)
    once = view.submit(lambda: isthmus.get_task().attempt > 1 or os._exit(1))
    assert once.result(SECONDS) is True


@pytest.mark.engines("dask")
def test_such_a_call_still_has_its_worker_of_dask(with_env):
    def nested():
        import distributed

        with distributed.Lock("variables"):
            client = distributed.get_client()
            return distributed.get_worker().address in client.nthreads(), client.submit(abs, -2).result()

    assert with_env(DATABASE="production").submit(nested).result(SECONDS) == (True, 2)


@pytest.mark.engines("celery")
def test_such_a_call_still_has_the_app_of_celery(with_env):
    def names():
        import celery

        return list(celery.current_app.tasks)

    assert "shop.add" in with_env(DATABASE="production").submit(names).result(SECONDS)


@pytest.mark.engines("celery")
def test_a_call_is_refused_with_the_cause_if_its_env_breaks_the_app(with_env):
    with pytest.raises(isthmus.TaskRefused, match=r"with the env of its client.*no site is called"):
        with_env(SITE="unknown").submit(abs, 1).result(SECONDS)


def test_processes_are_reused_and_end(folder):
    def process_of(name):
        with isthmus.Client(first.address, env={"DATABASE": name}) as other:
            return other.options(backend="futures", fallback=False).submit(read, folder).result(SECONDS)[2]

    with isthmus.Client(slots=0, backends=["futures?slots=1"]) as first:
        oldest = process_of("oldest")
        assert process_of("oldest") == oldest
        later = [process_of(str(number)) for number in range(IDLE_DIGESTS_MAX)]
        assert not is_alive(oldest)
        assert all(map(is_alive, later))
    eventually(lambda: not any(map(is_alive, later)), "they end with the engine", SECONDS)
