"""A driver needs its engine, but none of the engine's workers."""

import sys

import pytest
from backend_engines import KINDS, SECONDS
from kit.cluster import eventually

import isthmus
from isthmus_bridge.engines.ray import local
from isthmus_bridge.engines.ray.backend import HEAD_ENVIRONMENT


def asker():
    """A class for an actor such as that of `isthmus run`. It is local, so that it is sent by value."""

    class Asker:
        def ask(self, function):
            return function()

    return Asker


@pytest.mark.engines("dask")
def test_a_driver_goes_on_while_the_engine_has_no_worker(engine, client, monkeypatch):
    monkeypatch.chdir(engine.folder)
    with isthmus.Client(slots=0, backends=[engine.address]) as own:
        driver = own.options(drives=engine.name).actor(asker())
        assert driver.ask(int).result(SECONDS) == 0
        engine.kill(engine.worker)
        try:
            eventually(lambda: len(own.nodes()) == 1, "only the driver worker is left", 2 * SECONDS)
            # Unlike a direct call, one that waits for a value passes the scheduler.
            assert driver.ask(driver.ask(lambda: int)).result(SECONDS) == 0
        finally:
            engine.start_again(engine.worker)
    eventually(lambda: not client.submit(abs, -1).exception(SECONDS), "the engine is back", SECONDS)


@pytest.mark.parametrize(
    "name",
    [
        "dask",
        pytest.param("celery", marks=pytest.mark.long),
        pytest.param("ray", marks=[pytest.mark.long, pytest.mark.starts_ray]),
    ],
)
def test_a_driver_starts_on_an_engine_without_workers(name, tmp_path, monkeypatch):
    programs = {
        "dask": "import distributed; print(len(distributed.Client().nthreads()))",
        "celery": "import celery; print(int(celery.signature('shop.add').delay(1, 2).ready()))",
        "ray": "import ray; print(ray.get(ray.remote(num_cpus=0)(lambda: 0).remote()))",
    }
    monkeypatch.chdir(tmp_path)
    with KINDS[name](tmp_path, None) as empty:
        if name == "ray":
            ports = f"--port={empty.own_port}", f"--ray-client-server-port={empty.port}"
            head = local.head_command(*ports, f"--temp-dir={empty.short}")
            empty.run("head", *head, "--num-cpus=0", **HEAD_ENVIRONMENT)
        elif name == "dask":
            place = "--host=127.0.0.1", "--no-dashboard", "--dashboard-address=127.0.0.1:0"
            empty.run("scheduler", sys.executable, "-m", "dask", "scheduler", f"--port={empty.port}", *place)
        else:
            empty.start_redis()
        with isthmus.Client(slots=0, backends=[empty.address]) as own:
            driver = own.options(drives=name).actor(asker())
            assert driver.ask(int).result(2 * SECONDS) == 0
            script = isthmus.command("python", "-c", programs[name], text=True)
            assert own.options(drives=name).submit(script).result(2 * SECONDS).stdout == "0\n"
