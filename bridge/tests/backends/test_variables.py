"""Each client of a backend has its own `env`, also in modules that read it when they are imported."""

import contextlib
import os
import threading

import celery
import pytest
from backend_engines import FOREIGN, SECONDS
from backend_tasks import function_of_main
from kit.cluster import eventually, is_alive

import isthmus
from isthmus_bridge.backends import process_settings
from isthmus_bridge.backends.own_processes import IDLE_DIGESTS_MAX
from isthmus_bridge.runtime.engine_calls import EngineCall
from isthmus_bridge.runtime.guests import warn_once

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


@pytest.fixture
def log(caplog):
    """It has also the warnings that this process has logged before."""
    warn_once.cache_clear()
    return caplog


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
def test_such_a_call_still_has_its_worker_of_dask(with_env, log):
    def nested():
        import distributed

        with distributed.Lock("variables"):
            client = distributed.get_client()
            return distributed.get_worker().address in client.nthreads(), client.submit(abs, -2).result()

    assert with_env(DATABASE="production").submit(nested).result(SECONDS) == (True, 2)
    assert "tasks that a call sends to Dask itself do not get the env" in log.text


@pytest.mark.engines("ray")
def test_the_tasks_that_a_call_starts_on_ray_have_its_env(with_env, folder):
    def nested():
        import ray

        names = ray.remote(num_cpus=0)(lambda: (*read(folder)[:2], os.environ["PATH"].split(":")[0]))
        return ray.get(names.remote())

    value = "pa$$word of ${HOME} and $HOME"
    view = with_env(DATABASE=value, PATH="/nowhere")
    assert view.submit(nested).result(SECONDS) == (value, value, "/nowhere")
    assert view.submit(os.getenv, "PATH").result(SECONDS) == "/nowhere"


@pytest.mark.engines("ray")
def test_a_client_is_told_which_variables_the_tasks_that_a_call_starts_on_ray_lack(with_env, log):
    assert with_env(DATABASE="production").submit(abs, -1).result(SECONDS) == 1
    assert "env" not in log.text
    view = with_env(DATABASE="production", PYTHONHASHSEED="1", RAY_SHOP="2", TPU_VISIBLE_CHIPS="3")
    assert [view.submit(os.getenv, name).result(SECONDS) for name in ("PYTHONHASHSEED", "RAY_SHOP")] == [
        "1",
        "2",
    ]
    assert log.text.count("do not get PYTHONHASHSEED, RAY_SHOP, TPU_VISIBLE_CHIPS from the env") == 1


@pytest.mark.engines("celery")
def test_a_client_is_told_that_tasks_of_celery_lack_its_env(with_env, log):
    def nested():
        celery.current_app.send_task("shop.add", (1, 2))

    add = celery.signature("shop.add")
    assert with_env().submit(add, 1, 2).result(SECONDS) == 3
    assert "env" not in log.text
    view = with_env(DATABASE="production")
    assert view.submit(add, 1, 2).result(SECONDS) == 3
    assert "a registered Celery task does not get the env of its client" in log.text
    view.submit(nested).result(SECONDS)
    assert "tasks that a call sends to Celery itself do not get the env" in log.text


@pytest.mark.engines("celery", "dask", "ray")
def test_an_env_does_not_override_the_gpu_of_the_engine(with_env):
    with pytest.raises(Exception, match="CUDA_VISIBLE_DEVICES cannot be set"):
        with_env(CUDA_VISIBLE_DEVICES="2,3").submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(SECONDS)


@pytest.mark.engines("dask", "ray")
def test_an_idle_process_does_not_keep_the_gpu_from_the_next_call(with_env, engine, tmp_path):
    def use_gpu():
        """It keeps the device until its process ends. Ray may start the next call while that exits."""
        import fcntl
        import sys

        if "held_device" not in vars(sys):
            # Each worker of Dask has a GPU of its own.
            name = os.getppid() if "distributed.worker" in sys.modules else "ray"
            sys.held_device = os.open(tmp_path / str(name), os.O_CREAT | os.O_RDWR)
            fcntl.flock(sys.held_device, fcntl.LOCK_EX)

    # Two of these meet on one worker.
    for name in "abc" if engine.name == "dask" else "ab":
        with_env(OWNER=name).options(resources={"gpu": 1}).submit(use_gpu).result(SECONDS)


@pytest.mark.engines("dask")
def test_a_worker_of_dask_does_not_keep_the_gpu_of_a_client_without_an_env(with_env, log):
    def place():
        import distributed

        client, address = distributed.get_client(), distributed.get_worker().address
        return os.getpid(), client.run(os.getpid, workers=[address])[address]

    plain = with_env().options(resources={"gpu": 1})
    other = with_env(OWNER="other").options(resources={"gpu": 1})

    # The cluster has two workers, and Dask takes them in turns or stays with one.
    def ends_it():
        processes = dict(plain.submit(place).result(SECONDS)[::-1] for _ in range(2))
        assert processes.keys().isdisjoint(processes.values())
        process = processes.get(other.submit(os.getppid).result(SECONDS))
        assert process is None or not is_alive(process)
        return process

    eventually(ends_it, "both clients use one worker", SECONDS)
    assert "env" not in log.text


@pytest.mark.engines("ray")
def test_a_plain_function_with_a_gpu_ends_its_worker_of_ray(client):
    asking = client.options(resources={"gpu": 1})
    pid = asking.submit(os.getpid).result(SECONDS)
    eventually(lambda: not is_alive(pid), "the worker ends", SECONDS)
    keeping = asking.options(backend_options={"max_calls": 0})
    pid = keeping.submit(os.getpid).result(SECONDS)
    keeping.submit(abs, 1).result(SECONDS)
    assert is_alive(pid)


@pytest.mark.engines("dask")
def test_a_driver_does_not_override_the_gpu_of_a_worker_of_dask(client, cluster, log):
    def drive():
        import dask
        import distributed

        found = [dask.delayed(os.getenv)("CUDA_VISIBLE_DEVICES").compute()]
        os.environ["CUDA_VISIBLE_DEVICES"] = "2,3"
        found.append(dask.delayed(os.getenv)("CUDA_VISIBLE_DEVICES").compute())
        with distributed.Client() as own:
            return [*found, own.submit(os.getenv, "CUDA_VISIBLE_DEVICES").result()]

    with isthmus.Client(cluster.address) as other:
        assert other.options(drives="dask").submit(drive).result(SECONDS) == ["0"] * 3
        eventually(lambda: "see the GPUs that their worker of Dask was started with" in log.text, "it warns")


def test_a_call_that_meets_the_change_of_another_has_a_warning():
    first, second = (EngineCall((1, number, 1), is_repeated=False) for number in (1, 2))
    keeper = type(process_settings.keeper)()

    def beside():
        keeper.begin(second, is_alone=False)
        keeper.end(threading.get_ident())

    with keeper:
        keeper.begin(first, is_alone=False)
        os.environ["DATABASE"] = "staging"
        (thread := threading.Thread(target=beside)).start()
        thread.join()
        keeper.end(threading.get_ident())
    assert (first.warning, "DATABASE" in os.environ) == ("", False)
    assert "may have seen the environment" in second.warning


@pytest.mark.engines("celery")
def test_such_a_call_still_has_the_app_of_celery(with_env):
    def names():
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
