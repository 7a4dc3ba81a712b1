"""Each client of a backend has its own `env`, also in modules that read it when they are imported."""

import contextlib
import os
import shutil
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
def test_each_client_gets_the_present_version_of_its_own_modules(client, cluster, engine, tmp_path):
    rate = function_of_main("def rate(): return __import__('shipped_rates').RATE", "rate")
    with contextlib.ExitStack() as stack:
        views = {}
        for number in (19, 21):
            file = tmp_path / str(number) / "shipped_rates.py"
            file.parent.mkdir()
            file.write_text(f"RATE = {number}")
            other = stack.enter_context(isthmus.Client(cluster.address, py_modules=[file]))
            views[number] = other.options(backend=engine.name, fallback=False)
        for number, view in [*views.items()] * 2:
            assert view.submit(rate).result(SECONDS) == number
        file.write_text("RATE = 7")
        other.restart_executors()
        assert views[21].submit(rate).result(SECONDS) == 7
    with pytest.raises(ModuleNotFoundError):
        client.options(backend=engine.name, fallback=False).submit(rate).result(SECONDS)


@pytest.mark.engines(*FOREIGN)
def test_a_large_file_beside_the_modules_arrives(client, cluster, engine, tmp_path):
    package = tmp_path / "weighty"
    package.mkdir()
    (package / "__init__.py").write_text("import os; SIZE = os.path.getsize(__path__[0] + '/model.bin')")
    (package / "model.bin").write_bytes(os.urandom(9 << 20))
    size = function_of_main("def size(): return __import__('weighty').SIZE", "size")
    with isthmus.Client(cluster.address, py_modules=[package]) as other:
        assert other.options(backend=engine.name, fallback=False).submit(size).result(SECONDS) == 9 << 20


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
def test_such_a_call_has_its_worker_of_dask_and_passes_its_env_to_its_tasks(with_env):
    def nested():
        import dask
        import distributed

        with distributed.Lock("variables"):
            client = distributed.get_client()
            assert distributed.get_worker().address in client.nthreads()
            sent = client.submit(os.getenv, "DATABASE").result()
            return [sent, dask.delayed(os.getenv, pure=True)("DATABASE").compute()]

    for name in ("production", "staging"):
        assert with_env(DATABASE=name).submit(nested).result(SECONDS) == [name] * 2


@pytest.mark.engines("ray")
@pytest.mark.long
def test_the_tasks_that_a_call_starts_on_ray_have_its_env(with_env, folder, tmp_path):
    modules = shutil.make_archive(tmp_path / "modules", "zip", *os.path.split(folder))

    def nested():
        import ray

        names = ray.remote(num_cpus=0)(lambda: (*read(folder)[:2], *map(os.getenv, ("PATH", "PYTHONHOME"))))
        replacing = names.options(runtime_env={"py_modules": [f"file://{modules}"]})
        return ray.get([names.remote(), replacing.remote()]), os.getcwd()

    value = "pa$$word of ${HOME} and $HOME"
    # Python could not start with the last.
    view = with_env(DATABASE=value, PATH="/nowhere", RAY_SHOP="2", PYTHONHOME="/nowhere")
    assert view.submit(nested).result(SECONDS) == (
        [(value, value, "/nowhere", "/nowhere")] * 2,
        with_env().submit(os.getcwd).result(SECONDS),
    )
    assert [view.submit(os.getenv, name).result(SECONDS) for name in ("PATH", "RAY_SHOP")] == [
        "/nowhere",
        "2",
    ]


@pytest.mark.engines("celery")
def test_a_registered_task_of_celery_is_refused_with_an_env(with_env):
    add = celery.signature("shop.add")
    assert with_env().submit(add, 1, 2).result(SECONDS) == 3
    view = with_env(DATABASE="production")
    with pytest.raises(ValueError, match="cannot get the env of its client"):
        view.submit(add, 1, 2).result(SECONDS)


@pytest.mark.engines("celery", "dask", "ray")
def test_an_env_does_not_override_the_gpu_of_the_engine(with_env):
    with pytest.raises(Exception, match="CUDA_VISIBLE_DEVICES cannot be set"):
        with_env(CUDA_VISIBLE_DEVICES="2,3").submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(SECONDS)


@pytest.mark.engines("dask", "ray")
@pytest.mark.long_cases("dask")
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
@pytest.mark.long
def test_a_worker_of_dask_does_not_keep_the_gpu_of_a_client_without_an_env(with_env):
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
@pytest.mark.long
def test_a_driver_does_not_override_the_gpu_of_a_worker_of_dask(client, cluster):
    def drive():
        import distributed

        found = []
        for selection in ("0,1", "", "2,3"):
            os.environ["CUDA_VISIBLE_DEVICES"] = selection
            with distributed.Client() as own:
                future = own.submit(os.getenv, "CUDA_VISIBLE_DEVICES", pure=False)
                found.append(str(future.exception() or future.result()).partition(", but")[0])
        return found

    with isthmus.Client(cluster.address) as other:
        found = other.options(drives="dask").submit(drive).result(SECONDS)
    assert found == ["0", "", "this driver sets CUDA_VISIBLE_DEVICES=2,3"]


def test_a_call_that_meets_the_change_of_another_fails():
    first, second = (EngineCall((1, number, 1), is_repeated=False, is_alone=False) for number in (1, 2))
    keeper = type(process_settings.keeper)()

    def beside():
        keeper.begin(second)
        keeper.end(threading.get_ident())

    with keeper:
        keeper.begin(first)
        os.environ["DATABASE"] = "staging"
        (thread := threading.Thread(target=beside)).start()
        thread.join()
        keeper.end(threading.get_ident())
    assert (first.error, "DATABASE" in os.environ) == ("", False)
    assert "may have seen the environment" in second.error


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
