"""Tasks, actors and commands that drive Ray and Celery. What holds for all engines is tested with Celery."""

import os
import secrets
import signal
import sys
import time
from pathlib import Path

import pytest
from backend_engines import SECONDS
from backend_tasks import started
from kit.cluster import eventually, is_alive, temporary_cluster
from kit.needs import require
from leaks import assert_hidden, command_lines

import isthmus

celery_only, ray_only = pytest.mark.engines("celery"), pytest.mark.engines("ray")
PROGRAMS = Path(__file__).parents[1] / "support/ray_programs"


@pytest.fixture(scope="module")
def driving(engine, client):
    """A cluster of its own, because a driver worker would stay in the one that other tests share."""
    module = engine.folder / "units.py"
    module.write_text("NAME = 'shipped'")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(engine.folder)
        with isthmus.Client(
            slots=1, backends=[engine.address], working_dir=PROGRAMS, py_modules=[module],
            env={"REGION": "eu"}, forward_output=True,
        ) as own:  # fmt: skip
            module.unlink()
            assert not any("drivers" in node.backend for node in own.nodes())
            yield own.options(drives=engine.name, timeout=SECONDS)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"drives": "spark"}, "one of ray, dask, celery"),
        ({"drives": "ray", "backend": "ray"}, "leave out the option backend"),
        ({"drives": "ray", "cache": True}, "cannot be cached"),
        ({"drives": "ray", "mode": "thread", "concurrency": 2}, "process of its own"),
    ],
)
def test_options_that_do_not_suit_a_driver_are_refused(options, words):
    with pytest.raises(ValueError, match=words):
        isthmus.task(**options)(abs)


@celery_only
def test_a_driver_has_the_app_and_a_process_of_its_own(driving):
    def chord(count):
        import celery

        sums = [celery.signature("shop.add", (number, number)) for number in range(count)]
        return celery.chord(sums)(celery.signature("shop.sum")).get(SECONDS), os.getpid()

    (three, first), (four, second) = driving.map(chord, [3, 4], timeout=SECONDS)
    assert (three, four) == (6, 12)
    assert first != second
    eventually(lambda: not is_alive(first) and not is_alive(second), "the end of the processes")
    assert "celery-drivers" in {node.backend for node in driving.client.nodes()}
    assert set(driving.client.map(os.getenv, ["ISTHMUS_DRIVES"] * 20, chunksize=1)) == {None}


@celery_only
def test_what_no_driver_worker_can_run_is_refused(driving):
    for view, function, words in (
        (driving.options(drives="dask"), abs, "the cluster does not know dask"),
        (driving, isthmus.swift("any"), "a Swift function cannot drive celery"),
        (driving.options(resources={"gpu": 1}), abs, "ask the engine for resources"),
    ):
        with pytest.raises(isthmus.TaskRefused, match=words):
            view.submit(function, 1).result(SECONDS)


@celery_only
def test_a_command_has_the_code_of_its_client_and_its_output_arrives_once_while_it_runs(
    driving, tmp_path, capsys
):
    script = (
        "import celery, os, sys, units\n"
        "print(units.NAME, os.environ['REGION'], os.path.exists('rates.txt'))\n"
        "celery.current_app.tasks['shop.hold'].delay(sys.argv[1]).get(); print('done'); sys.exit(3)"
    )
    future = driving.submit(isthmus.command("python", "-c", script, tmp_path, text=True, check=False))
    shown = []

    def has_shown(text):
        shown.append(capsys.readouterr().out)
        return "".join(shown) == text

    eventually(lambda: has_shown("shipped eu True\n"), "the first line", SECONDS)
    (tmp_path / "gate").touch()
    assert future.result(SECONDS) == {"returncode": 3, "stdout": "shipped eu True\ndone\n", "stderr": ""}
    eventually(lambda: has_shown("shipped eu True\ndone\n"), "the last line")


@pytest.mark.engines("celery", "dask", "ray")
@pytest.mark.long_cases("ray", "dask")
def test_nothing_is_imported_before_the_program(driving, engine):
    script = "import sys; print(*(one for one in sys.modules if one.startswith(('shop', *sys.argv[1:]))))"
    command = isthmus.command("python", "-c", script, engine.name, "distributed", text=True)
    assert driving.submit(command).result(SECONDS).stdout == "\n"


ON_WORKERS = {
    "celery": "import os; print(os.getenv('API_KEY'))",
    "dask": "import distributed, os; print(distributed.Client().submit(os.getenv, 'API_KEY').result())",
    "ray": "import os, ray; print(ray.get(ray.remote(lambda: os.getenv('API_KEY')).remote()))",
}


@pytest.mark.engines("celery", "dask", "ray")
@pytest.mark.long_cases("dask")
def test_a_key_in_env_reaches_tasks_and_drivers_but_no_command_line_or_file(driving, engine):
    key = secrets.token_hex(16)
    script = isthmus.command("python", "-c", ON_WORKERS[engine.name], text=True)
    with command_lines() as lines, isthmus.Client(driving.client.address, env={"API_KEY": key}) as own:
        on_engine = own.options(backend=engine.name, fallback=False)
        assert on_engine.submit(os.getenv, "API_KEY").result(SECONDS) == key
        assert isinstance(on_engine.submit(int, "x").exception(SECONDS), ValueError)
        assert own.options(drives=engine.name).submit(script).result(SECONDS).stdout == f"{key}\n"
    assert_hidden(key, lines, engine)


@celery_only
def test_a_program_chooses_its_settings_before_the_app_is_loaded(driving, engine):
    script = (
        "import celery, os, sys\n"
        "celery.Celery; os.environ.setdefault('SITE', 'staging')\n"
        "print(__import__(sys.argv[1]).SITE, celery.current_app.tasks['shop.add'].delay(1, 2).get())"
    )
    done = driving.submit(isthmus.command("python", "-c", script, engine.module, text=True))
    assert done.result(SECONDS).stdout == "staging 3\n"


@celery_only
def test_an_app_of_the_program_uses_the_broker_that_it_names(driving, engine):
    def send(broker):
        import celery
        import redis

        celery.Celery(broker=broker).send_task("shop.add", (1, 2))
        return redis.Redis.from_url(broker).llen("celery")

    assert driving.submit(send, f"redis://127.0.0.1:{engine.port}/5").result(SECONDS) == 1


@celery_only
def test_a_command_finds_installed_packages_before_appended_folders(driving, tmp_path):
    (tmp_path / "cloudpickle.py").write_text("raise ImportError")
    script = 'PYTHONPATH=$PYTHONPATH:$0 ISTHMUS_PATH_LAST=$0 python -c "import cloudpickle"'
    assert driving.submit(isthmus.command("sh", "-c", script, tmp_path)).result(SECONDS).returncode == 0


@celery_only
def test_drivers_nest_and_run_as_jobs_and_streams(driving):
    def outer():
        client = isthmus.current()
        inner = client.options(drives="celery").submit(os.getpid).result()
        yield inner != os.getpid()
        yield client.submit(os.getenv, "ISTHMUS_DRIVES").result()

    assert list(driving.stream(outer)) == [True, None]
    job = driving.client.enqueue(isthmus.command("cat", "rates.txt", text=True), drives="celery")
    assert job.result(SECONDS)["stdout"] == (PROGRAMS / "rates.txt").read_text()


SENDER = """
import celery, os, pathlib, sys
folder = pathlib.Path(sys.argv[1])
result = celery.group([celery.signature("shop.hold", (str(folder),)) for _ in range(3)]).delay()
(folder / "draft").write_text(" ".join([str(os.getppid()), *(one.id for one in result)]))
(folder / "draft").rename(folder / "sent")
result.get()
"""


@celery_only
@pytest.mark.parametrize("how", ["cancelled", "killed"])
def test_the_tasks_of_a_stopped_driver_are_revoked(driving, tmp_path, how):
    def states(ids):
        from celery.result import AsyncResult

        return [type(AsyncResult(one).get(SECONDS, propagate=False)).__name__ for one in ids]

    future = driving.options(idempotent=False).submit(isthmus.command("python", "-c", SENDER, tmp_path))
    eventually(lambda: len(started(tmp_path)) == 2 and (tmp_path / "sent").exists(), "two tasks", SECONDS)
    executor, *ids = (tmp_path / "sent").read_text().split()
    if how == "cancelled":
        future.cancel(running=True)
    else:
        os.kill(int(executor), signal.SIGKILL)
    eventually(lambda: not any(map(is_alive, started(tmp_path))), "the end of the tasks", SECONDS)
    assert driving.submit(states, ids).result(SECONDS) == ["TaskRevokedError"] * 3
    eventually(lambda: not any(map(is_alive, started(tmp_path))), "the end of a late task")


@celery_only
def test_what_an_actor_has_sent_outlasts_its_orderly_end(driving, engine, tmp_path):
    class Sender:
        def send(self, folder):
            import celery

            return celery.signature("shop.hold").delay(folder).id, os.environ["ISTHMUS_DRIVER_FOLDER"]

    def result(task):
        from celery.result import AsyncResult

        return AsyncResult(task).get(SECONDS)

    with isthmus.Client(slots=0, backends=[engine.address]) as other:
        task, notes = other.options(drives="celery").actor(Sender).send(str(tmp_path)).result(SECONDS)
    eventually(lambda: not Path(notes).exists(), "the end of the supervisor")
    (tmp_path / "gate").touch()
    assert driving.submit(result, task).result(SECONDS) is None


@celery_only
def test_a_driver_runs_again_after_its_worker_was_killed(driving):
    def kill_the_worker():
        if isthmus.get_task().attempt == 1:
            os.kill(os.getppid(), signal.SIGKILL)
            signal.pause()
        return isthmus.get_task().attempt

    assert driving.submit(kill_the_worker).result(SECONDS) == 2
    with pytest.raises(isthmus.TaskTimeout):
        driving.options(timeout=0.2).submit(time.sleep, SECONDS).result(SECONDS)


@pytest.mark.engines("dask")
@pytest.mark.usefixtures("client")
def test_a_scheduler_with_keys_runs_no_driver_by_default(engine):
    with temporary_cluster() as own:
        access = "--listen", "tcp://127.0.0.1:0", "--keys", str(own.make_keys())
        own.scheduler(*access, "--on", engine.address, "--unservable-grace", "0")
        with pytest.raises(isthmus.TaskRefused, match="could read its keys"):
            own.client().options(drives="dask").submit(abs, 1).result(SECONDS)


@ray_only
def test_a_script_of_ray_runs_unchanged(driving):
    done = driving.submit(isthmus.command("python", "bank/accounts.py", text=True)).result(SECONDS)
    assert "balances: [103.0, 206.0] in eu, shipped\n" in done.stdout
    assert "ray.init ignores num_cpus" in done.stderr


@ray_only
def test_a_job_with_an_image_gets_only_the_variables_that_its_program_passes(driving):
    def drive():
        import ray

        image = {"image_uri": "localhost/none"}
        with pytest.raises(ValueError, match="cannot get REGION from the client's env"):
            ray.init(runtime_env=image)
        ray.init(runtime_env=image | {"env_vars": {"REGION": "us"}})
        return dict(ray.get_runtime_context().runtime_env)

    environment = driving.submit(drive).result(SECONDS)
    assert environment["image_uri"] == "localhost/none"
    assert environment["env_vars"] == {"REGION": "us"}


@ray_only
def test_an_actor_outlives_a_call_that_is_stopped_while_it_waits_for_ray(driving):
    class Waiter:
        def __init__(self):
            import ray

            self.never, self.kept = ray.remote(resources={"none": 1})(lambda: 0).remote(), ray.put(7)

        def get(self, name):
            import ray

            return ray.get(getattr(self, name))

    waiter = driving.options(grace=SECONDS).actor(Waiter)
    assert waiter.get("kept").result(SECONDS) == 7
    with pytest.raises(isthmus.TaskTimeout):
        waiter.options(timeout=0.3).get("never").result(SECONDS)
    assert waiter.get("kept").result(SECONDS) == 7
    waiter.kill()
    with pytest.raises(TypeError, match="ObjectRef, which ends with it"):
        driving.submit(lambda: [__import__("ray").put(7)]).result(SECONDS)


@ray_only
def test_nothing_of_a_killed_driver_stays_on_ray(driving, tmp_path, capsys):
    def occupy(folder):
        import ray

        @ray.remote(num_cpus=1)
        class Holder:
            def process(self):
                sys.stdout.write("printed on Ray\n")
                return os.getpid()

        ray.init(namespace="team")
        if isthmus.get_task().attempt > 1:
            ray.get(ray.util.placement_group([{"CPU": 2}]).ready())
            return ray.util.list_named_actors()
        ray.get(ray.util.placement_group([{"CPU": 1}], lifetime="detached").ready())
        holder = ray.get(Holder.options(name="holder", lifetime="detached").remote().process.remote())
        Path(folder, "starts").write_text(f"{os.getpid()} {holder}")
        return time.sleep(SECONDS)

    future = driving.submit(occupy, tmp_path)
    driver, holder = eventually(lambda: started(tmp_path), "the actor", SECONDS)
    eventually(lambda: "printed on Ray" in capsys.readouterr().out, "the output of the actor")
    token = os.environ["RAY_AUTH_TOKEN"].encode()
    assert token not in Path(f"/proc/{driver}/cmdline").read_bytes()
    os.kill(driver, signal.SIGKILL)
    assert future.result(SECONDS) == []
    eventually(lambda: not is_alive(holder), "the end of the actor")


@ray_only
@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_a_driver_beside_no_raylet_uses_the_client_of_ray(engine, tmp_path, capsys):
    require("namespaces")
    (tmp_path / "units.py").write_text("NAME = 'shipped'")
    hide = "unshare", "-rm", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"', str(engine.short)
    with temporary_cluster() as own:
        own.scheduler()
        backend = sys.executable, "-m", "isthmus.backend_worker", engine.address, "--scheduler", own.address
        engine.run("remote", *hide, *backend, ISTHMUS_CODE_DIR=str(tmp_path / "code"))
        try:
            driving = own.client(
                working_dir=PROGRAMS, py_modules=[tmp_path / "units.py"], env={"REGION": "eu"},
                forward_output=True,
            ).options(drives="ray", timeout=SECONDS)  # fmt: skip
            eventually(driving.client.nodes, "the backend", SECONDS)
            assert driving.submit(os.getenv, "RAY_ADDRESS").result(SECONDS) == engine.address
            test_a_script_of_ray_runs_unchanged(driving)
            test_nothing_of_a_killed_driver_stays_on_ray(driving, tmp_path, capsys)
        finally:
            engine.kill("remote")
