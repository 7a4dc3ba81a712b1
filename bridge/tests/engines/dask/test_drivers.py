"""Functions and scripts that drive Dask: the backend's own cluster, and one with TLS and without Isthmus."""

import asyncio
import contextlib
import importlib.util
import os
import shutil
import signal
import subprocess
import sys
import time
import warnings
from pathlib import Path

import cloudpickle
import dask
import distributed
import pytest
from backend_engines import SECONDS
from dask_drivers import foreign_dask, seen, shop
from kit.cluster import eventually
from kit.needs import require

import isthmus
from isthmus_bridge.engines.dask import sockets as dask_sockets

pytestmark = pytest.mark.xdist_group("dask-drivers")
PROGRAMS = Path(__file__).with_name("dask_programs")
TOUR = Path(__file__).with_name("dask_tour")
SHELL = {"REGION": "production", "GONE": "here", "T": "Dear ${NAME}"}
DASK_ML = ("dask-ml==2025.1.0", "dask-glm==0.4.0", "sparse==0.17.0")


@pytest.fixture(scope="module", params=["own", pytest.param("foreign", marks=pytest.mark.long)])
def plain(request, tmp_path_factory):
    """A client that has brought nothing."""
    folder, this = tmp_path_factory.mktemp("dask"), sys.modules[__name__]
    with contextlib.ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("GONE", "there")
        cloudpickle.register_pickle_by_value(this)
        stack.callback(cloudpickle.unregister_pickle_by_value, this)
        address = (
            "dask?slots=2" if request.param == "own" else stack.enter_context(foreign_dask(folder, patch))
        )
        # A program that has run a Dask backend itself has this setting, which its cluster must not inherit.
        with dask.config.set({dask_sockets.FOLDER: str(folder / "gone")}):
            client = stack.enter_context(isthmus.Client(slots=1, backends=[address]))
        yield client


@pytest.fixture
def bring(plain):
    """Returns a view for drivers, of a further client with these options."""
    with contextlib.ExitStack() as stack:
        yield lambda **code: stack.enter_context(isthmus.Client(plain.address, **code)).options(drives="dask")


def on_dask(plain, function, *args):
    return plain.options(backend="dask").submit(function, *args).result(SECONDS)


@pytest.fixture
def other(plain):
    """A client of the same Dask in a program that is no driver."""

    def access(setting):
        client = distributed.get_client()
        return client.scheduler.address, client.security, dask.config.get(setting, None)

    address, security, sockets = on_dask(plain, access, dask_sockets.FOLDER)
    with (
        dask.config.set({dask_sockets.FOLDER: sockets}),
        distributed.Client(address, security=security, set_as_default=False) as client,
    ):
        yield client


def wait_for(path):
    while not path.exists():
        time.sleep(0.02)


def leftovers():
    def look(dask_worker):
        server = dask_worker  # Dask gives its scheduler under this name too.
        tasks = getattr(server, "state", server).tasks.values()
        names = [*server.plugins, *os.listdir(server.local_directory), *sys.modules]
        if "publish" in server.extensions:
            names += [*server.extensions["publish"].datasets, *server.extensions["variables"].variables]
        marked = [one.key for one in tasks if "isthmus-driver" in (one.annotations or ())]
        return marked + [one for one in names if one.startswith(("isthmus-driver", "mine", "prices"))]

    client = distributed.get_client()
    return [one for some in (client.run_on_scheduler(look), *client.run(look).values()) for one in some]


def assert_nothing_stays(plain):
    eventually(lambda: not on_dask(plain, leftovers), "nothing of the driver is left", SECONDS)


def test_a_script_with_futures_runs_unchanged(plain, bring, tmp_path):
    shutil.copytree(PROGRAMS, tmp_path / "inner")
    script = isthmus.command("python", "inner/search.py", text=True)
    done = bring(working_dir=tmp_path).submit(script).result(2 * SECONDS)
    assert done.stdout.index("trying 7\n") < done.stdout.index("lowest at 7")
    assert "Client ignores n_workers" in done.stderr
    assert "shutdown only closes this client" in done.stderr
    assert "isthmus:" not in done.stderr
    assert_nothing_stays(plain)


def test_each_way_to_a_client_reaches_the_engine(plain):
    def where():
        return distributed.get_worker().scheduler.address

    async def asynchronously():
        async with distributed.Client(asynchronous=True) as client:
            return await client.submit(where)

    def drive():
        found = [asyncio.run(asynchronously())]
        with warnings.catch_warnings(record=True) as told, distributed.Client(n_workers=9) as first:
            found.append(dask.delayed(where)().compute())
            assert dask.delayed(os.getpid)().compute(scheduler="threads") == os.getpid()
            for client in (distributed.Client(first.cluster), distributed.Client(first.scheduler.address)):
                future = client.submit(where)
                found.append(future.result())
            client.restart()
        assert future.cancelled()
        return found, " ".join(str(one.message) for one in told)

    found, told = plain.options(drives="dask").submit(drive).result(2 * SECONDS)
    assert found == [on_dask(plain, where)] * 4
    assert all(words in told for words in ("ignores n_workers", "restart only"))


def test_versions_run_side_by_side_and_others_neither_wait_nor_see_them(plain, other, bring, tmp_path):
    def drive(began, end):
        import prices

        def hold():
            # The engine that Isthmus starts has one thread in each worker.
            if distributed.get_worker().state.nthreads == 1:
                distributed.secede()
            (began / str(os.getpid())).touch()
            wait_for(end)
            return prices.look()

        def nested():
            with distributed.worker_client() as inner:
                return inner.submit(prices.look, pure=False).result()

        client = distributed.Client()
        futures = [client.submit(prices.look), client.submit(nested)]
        futures += [client.submit(prices.Till.look, client.scatter(prices.Till()))]
        futures += [client.submit(prices.Till, actor=True).result().look()]
        found = {*(one.result() for one in futures), *client.run(prices.look).values()}
        if began:
            holding = [client.submit(hold, workers=one, pure=False) for one in client.nthreads()]
            found.update(client.gather(holding))
        return found

    def settings():
        def look():
            return os.getcwd(), os.getenv("REGION"), importlib.util.find_spec("prices")

        return [
            other.submit(look, workers=one, pure=False).result(SECONDS) for one in sorted(other.nthreads())
        ]

    before, began, end = settings(), tmp_path / "began", tmp_path / "end"
    began.mkdir()
    first = bring(**shop(tmp_path / "one", 1)).submit(drive, began, end)
    eventually(lambda: len(os.listdir(began)) == 2 or first.done(), "each worker has a task", SECONDS)
    assert settings() == before
    assert bring(**shop(tmp_path / "two", 2)).submit(drive, None, None).result(SECONDS) == {seen(2)}
    end.touch()
    assert first.result(SECONDS) == {seen(1)}
    assert_nothing_stays(plain)


def as_driver(bring, folder, *args):
    script = isthmus.command("python", *args, text=True)
    return bring(working_dir=folder, env=SHELL).submit(script).result(4 * SECONDS).stdout


def by_itself(folder, *args):
    """The output of a program in a clean copy of the tour, with a `LocalCluster`."""
    copy, command = shutil.copytree(TOUR, folder / "clean"), [sys.executable, *args]
    return subprocess.check_output(command, cwd=copy, env=os.environ | SHELL, text=True, timeout=4 * SECONDS)


@pytest.mark.long
def test_each_run_has_its_own_code_folder_and_variables(plain, other, bring, tmp_path):
    def expected(tax):
        variables = ["north", "${REGION}", None, "Dear ${NAME}"]
        return f"{tax, variables, '7', []}\n['north', '7']\nEUR\n8 {4.0 * tax}\n"

    def lose(places, dask_scheduler):
        for key, (place,) in places.items():
            dask_scheduler.worker_send(place, {"op": "free-keys", "keys": [key], "stimulus_id": "lost"})
            dask_scheduler.release_worker_data(key, place, "lost")

    code = shutil.copytree(TOUR, tmp_path / "tour") / "shop/__init__.py"
    try:
        assert as_driver(bring, tmp_path / "tour", "settings.py") == expected(19)
        code.write_text(code.read_text().replace("TAX = 19", "TAX = 25"))
        assert as_driver(bring, tmp_path / "tour", "settings.py") == expected(25)
        parts = distributed.futures_of(other.get_dataset("prices"))
        assert [one.tolist() for one in other.gather(parts)] == [[25, 25]] * 2
        # Dask computes them again, long after the driver and its folder.
        other.run_on_scheduler(lose, dict(other.who_has(parts)))
        assert other.submit(lambda some: sum(map(sum, some)), parts).result(SECONDS) == 100
        del parts
    finally:
        other.unpublish_dataset("prices")
    assert_nothing_stays(plain)


def test_a_client_and_its_cluster_can_be_displayed(plain):
    def drive():
        with distributed.Client() as client:
            return client._repr_html_(), repr(client.cluster), list(client.cluster.get_logs())

    page, text, logs = plain.options(drives="dask").submit(drive).result(SECONDS)
    assert "<strong>Workers:</strong> 2" in page
    assert "workers=2" in text
    assert logs[:2] == ["Cluster", "Scheduler"]


@pytest.mark.long
@pytest.mark.parametrize(
    "program",
    ["settings.py", "interface.py", "features.py values actors workers collections"],
    ids=lambda one: one.partition(".")[0],
)
def test_a_program_prints_the_same_as_by_itself(plain, bring, tmp_path, program):
    found = as_driver(bring, TOUR, *program.split())
    on_dask(plain, lambda: distributed.get_client().unpublish_dataset("prices"))
    assert found.splitlines() == by_itself(tmp_path, *program.split()).splitlines()
    assert_nothing_stays(plain)


@pytest.mark.parametrize("how", ["cancelled", pytest.param("killed", marks=pytest.mark.long)])
@pytest.mark.long_cases("own-cancelled")
def test_nothing_of_a_stopped_driver_stays(plain, tmp_path, how):
    def spin():
        try:
            (tmp_path / "spins").touch()
            wait_for(tmp_path / "never")
        finally:
            (tmp_path / "interrupted").touch()

    def drive():
        client = distributed.Client()
        (tmp_path / "mine.py").write_text("")
        client.upload_file(str(tmp_path / "mine.py"))
        client.register_plugin(distributed.WorkerPlugin(), name="mine")
        client.publish_dataset(mine=client.scatter(1))
        with contextlib.suppress(KeyError):
            client.publish_dataset(theirs=2)
        distributed.Variable("mine").set(client.scatter(2))
        _actor = client.submit(dict, actor=True).result()
        distributed.fire_and_forget(client.submit(spin))
        wait_for(tmp_path / "spins")
        distributed.fire_and_forget(
            client.map(lambda _: (tmp_path / "sleeps").touch() or time.sleep(600), range(20))
        )
        wait_for(tmp_path / "sleeps")
        (tmp_path / f"{os.getpid()}.pid").touch()
        time.sleep(600)

    on_dask(plain, lambda: distributed.get_client().publish_dataset(theirs=1, override=True))
    future = plain.options(drives="dask", idempotent=False).submit(drive)
    (pid,) = eventually(
        lambda: future.result() if future.done() else list(tmp_path.glob("*.pid")), "it runs", SECONDS
    )
    future.cancel(running=True) if how == "cancelled" else os.kill(int(pid.stem), signal.SIGKILL)
    assert_nothing_stays(plain)
    assert (tmp_path / "interrupted").exists()
    assert on_dask(plain, lambda: distributed.get_client().get_dataset("theirs")) == 1


@pytest.mark.long
def test_what_a_driver_leaves_on_purpose_stays(plain, bring, tmp_path):
    def drive():
        def later():
            wait_for(tmp_path / "go")
            (tmp_path / "done").write_text(repr(__import__("prices").look()))

        with distributed.Client() as client:
            client.publish_dataset(kept=client.scatter(5))
            distributed.fire_and_forget(client.submit(later))

    bring(**shop(tmp_path / "one", 1)).submit(drive).result(SECONDS)
    (tmp_path / "go").touch()
    assert_nothing_stays(plain)
    assert (tmp_path / "done").read_text() == repr(seen(1))
    assert "kept" in on_dask(plain, lambda: distributed.get_client().list_datasets())


@pytest.mark.long
def test_tasks_survive_killed_workers_and_new_ones_have_the_code(bring, tmp_path):
    def drive():
        import prices

        client = distributed.Client()
        old = set(client.run(os.getpid).values())
        return client.submit(lambda: os._exit(1) if os.getpid() in old else prices.look()).result()

    assert bring(**shop(tmp_path, 3)).submit(drive).result(2 * SECONDS) == seen(3)


@pytest.mark.long
def test_a_crash_or_a_restart_ends_only_the_processes_of_the_driver(plain, other):
    def drive():
        with distributed.Client() as client:
            crash = client.submit(sys.exit).exception()
            client.run(lambda: setattr(sys, "visited", True))
            client.restart()
            return type(crash), set(client.run(lambda: hasattr(sys, "visited")).values())

    before = other.run(os.getpid)
    found = plain.options(drives="dask").submit(drive).result(3 * SECONDS)
    assert found == (distributed.KilledWorker, {False})
    assert other.run(os.getpid) == before


@pytest.mark.long
def test_frames_are_shuffled_and_tasks_print_once(bring, tmp_path):
    (tmp_path / "frames.py").write_text(
        "import dask.dataframe as dd, distributed\n"
        "client = distributed.Client()\n"
        "frame = dd.from_dict({'a': list(range(100))}, npartitions=4)\n"
        "print(frame.shuffle('a', shuffle_method='p2p').map_partitions(lambda x: x).compute().a.sum())\n"
        "distributed.get_client().submit(distributed.print, 'once').result()\n"
    )
    done = bring(working_dir=tmp_path).submit(isthmus.command("python", "frames.py", text=True))
    assert done.result(2 * SECONDS).stdout == "4950\nonce\n"


@pytest.mark.long
def test_a_module_of_the_engine_is_replaced_only_for_the_driver(plain, bring, tmp_path):
    def has_name():
        return hasattr(__import__("iniconfig"), "NAME")

    (tmp_path / "iniconfig.py").write_text("NAME = 'mine'")
    assert not on_dask(plain, has_name)
    future = bring(working_dir=tmp_path).submit(lambda: distributed.Client().submit(has_name).result())
    assert future.result(SECONDS)
    assert not on_dask(plain, has_name)


@pytest.mark.long
def test_scripts_that_were_not_shipped_run_on_the_own_cluster(tmp_path, monkeypatch):
    libraries, programs = tmp_path / "libraries", shutil.copytree(PROGRAMS, tmp_path / "programs")
    subprocess.run(
        [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "-t", libraries, *DASK_ML], check=True
    )
    monkeypatch.syspath_prepend(libraries)
    with isthmus.Client(slots=1, backends=["dask?slots=2"]) as client:

        def run(name):
            script = isthmus.command("python", programs / name, text=True)
            return client.options(drives="dask").submit(script).result(3 * SECONDS).stdout

        assert "lowest at 7" in run("search.py")
        (programs / "valley.py").write_text((PROGRAMS / "valley.py").read_text().replace("7", "10"))
        assert "lowest at 10" in run("search.py")
        models, score = run("hyperband.py").split()[-2:]
        assert (models, float(score) > 0.9) == ("17", True)


@pytest.mark.long
def test_a_folder_that_the_workers_have_too_gets_each_env(tmp_path, monkeypatch):
    def drive():
        return distributed.Client().submit(__import__("prices").look).result()

    code = shop(tmp_path, 1)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    with isthmus.Client(slots=1, backends=["dask?slots=1"], **code) as client:
        assert client.options(drives="dask").submit(drive).result(2 * SECONDS) == seen(1)
        with isthmus.Client(client.address, working_dir=".", env={"REGION": "far"}) as other:
            assert other.options(drives="dask").submit(drive).result(SECONDS).count("far") == 2


@pytest.mark.long
def test_workers_that_do_not_see_the_folder_get_a_copy_that_tasks_must_not_write_to(tmp_path, monkeypatch):
    require("namespaces")
    (code := tmp_path / "code").mkdir(mode=0o700)
    monkeypatch.setenv("ISTHMUS_CODE_DIR", str(code))
    hide = "unshare", "-rm", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"', str(code)
    with (
        foreign_dask(tmp_path, monkeypatch, *hide) as address,
        isthmus.Client(slots=1, backends=[address], working_dir=TOUR, env=SHELL) as client,
    ):
        script = isthmus.command("python", "settings.py", text=True, check=False)
        done = client.options(drives="dask").submit(script).result(4 * SECONDS)
    assert done.stdout.endswith("'7', [])\n['north', '7']\nEUR\n")
    assert "PermissionError: a task has written rate.txt to its worker's copy" in done.stderr


def test_a_function_of_a_library_reads_the_files_and_variables_of_its_own_run(bring, tmp_path):
    def read(name):
        import dask.bag

        client = distributed.Client()
        collections = (
            dask.bag.from_sequence(["WHO"]).map(os.getenv),
            dask.bag.from_sequence(["in.txt"]).map(os.stat).map(lambda status: status.st_size),
            dask.delayed(os.path.getsize, pure=True)("in.txt"),
        )
        held = client.persist(collections)
        # The token of a method has only its name and its object.
        future = client.submit(Path("in.txt").read_text)
        client.publish_dataset([*held, future], name=name)
        return [*(one.compute() for one in held), future.result()], dask.base.tokenize(1, "data")

    def forget(*names):
        client = distributed.Client()
        for name in names:
            client.unpublish_dataset(name)

    found = []
    for who in ("a", "bb"):
        (tmp_path / "in.txt").write_text(who)
        driving = bring(working_dir=tmp_path, env={"WHO": who})
        found.append(driving.submit(read, who).result(SECONDS))
    driving.submit(forget, "a", "bb").result(SECONDS)
    token = dask.base.tokenize(1, "data")
    assert found == [([["a"], [1], 1, "a"], token), ([["bb"], [2], 2, "bb"], token)]
