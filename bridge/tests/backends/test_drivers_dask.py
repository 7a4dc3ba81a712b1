"""Functions and scripts that drive Dask: the backend's own cluster, and one with TLS and without Isthmus."""

import asyncio
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
import warnings
from pathlib import Path

import cloudpickle
import dask
import distributed
import pytest
from backend_engines import SECONDS, free_port
from kit.cluster import eventually
from kit.needs import require

import isthmus
from isthmus_bridge.backends import dask_sockets, following

pytestmark = pytest.mark.xdist_group("dask-drivers")
PROGRAMS = Path(__file__).with_name("dask_programs")
DASK_ML = ("dask-ml==2025.1.0", "dask-glm==0.4.0", "sparse==0.17.0")
PRICES = """
import os
AT_IMPORT = open("rate.txt").read(), os.environ["REGION"]

def look():
    import parts.late
    return {version}, parts.late.NAME, *AT_IMPORT, open("rate.txt").read(), os.environ["REGION"]

class Till:
    def look(self):
        return look()
"""


@contextlib.contextmanager
def foreign_dask(folder, patch):
    """Its address. Its workers have two threads, and do not find the editable install of Isthmus."""
    require("openssl")
    key, port = folder / "key", free_port()
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=dask", "-keyout", "-"]
    key.write_bytes(subprocess.check_output(command))
    for name in ("CA_FILE", "CLIENT__CERT", "SCHEDULER__CERT", "WORKER__CERT"):
        patch.setenv(f"DASK_DISTRIBUTED__COMM__TLS__{name}", str(key))
    path = os.pathsep.join([str(Path(dask.__file__).parents[1]), sysconfig.get_path("purelib")])
    place = ["--protocol=tls", "--host=127.0.0.1", "--no-dashboard", "--dashboard-address=127.0.0.1:0"]
    worker = ["worker", f"tls://127.0.0.1:{port}", "--nworkers=2", "--nthreads=2"]
    with contextlib.ExitStack() as stack:
        for role in (["scheduler", f"--port={port}"], worker):
            command = [sys.executable, "-S", "-m", "dask", *role, *place]
            stack.callback(
                following.end, following.start(command, cwd=folder, env=os.environ | {"PYTHONPATH": path})
            )
        yield f"dask://tls://127.0.0.1:{port}"


@pytest.fixture(scope="module", params=["own", pytest.param("foreign", marks=pytest.mark.long)])
def plain(request, tmp_path_factory):
    """A client that has brought nothing."""
    folder, this = tmp_path_factory.mktemp("dask"), sys.modules[__name__]
    with contextlib.ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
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


def shop(folder, version):
    (folder / "parts").mkdir(parents=True)
    (folder / "parts/late.py").write_text(f"NAME = 'late{version}'")
    (folder / "prices.py").write_text(PRICES.format(version=version))
    (folder / "rate.txt").write_text(f"rate{version}")
    return {"working_dir": folder, "env": {"REGION": f"region{version}"}}


def seen(version):
    return version, f"late{version}", *(f"rate{version}", f"region{version}") * 2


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
    assert "Client ignores n_workers, processes" in done.stderr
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
        with dask.config.set(scheduler="sync"):
            assert dask.delayed(os.getpid)().compute() == os.getpid()
        found = [dask.delayed(where)().compute(), asyncio.run(asynchronously())]
        assert distributed.get_client() is distributed.default_client()
        with warnings.catch_warnings(record=True) as told, distributed.LocalCluster(n_workers=9) as cluster:
            for client in (cluster.get_client(), distributed.Client("127.0.0.1:1")):
                future = client.submit(where)
                found.append(future.result())
            client.restart()
        assert future.cancelled()
        return found, " ".join(str(one.message) for one in told)

    found, told = plain.options(drives="dask").submit(drive).result(2 * SECONDS)
    assert found == [on_dask(plain, where)] * 4
    assert all(words in told for words in ("ignores n_workers", "ignores address", "restart only"))


def test_versions_take_turns_and_others_see_none(plain, bring, tmp_path):
    def drive(began, end):
        import prices

        def nested():
            with distributed.worker_client() as inner:
                return inner.submit(prices.look, pure=False).result()

        client = distributed.Client()
        futures = [client.submit(prices.look), client.submit(nested)]
        futures += [client.submit(prices.Till.look, client.scatter(prices.Till()))]
        futures += [client.submit(prices.Till, actor=True).result().look()]
        found = {*(one.result() for one in futures), *client.run(prices.look).values()}
        began.touch()
        while not end.exists():
            slowly = client.map(lambda _: time.sleep(0.1) or prices.look(), range(3), pure=False)
            found.update(client.gather(slowly))
        return found

    def settings():
        return os.getcwd(), os.getenv("REGION")

    before, began, end = on_dask(plain, settings), tmp_path / "began", tmp_path / "end"
    first = bring(**shop(tmp_path / "one", 1)).submit(drive, began, end)
    eventually(lambda: began.exists() or first.done(), "the first has its results", SECONDS)
    second = bring(**shop(tmp_path / "two", 2)).submit(drive, began, end)
    assert {on_dask(plain, settings) for _ in range(5)} == {before}

    def clients(dask_scheduler):
        return sum("worker" not in one for one in dask_scheduler.client_comms)

    count = lambda: distributed.get_client().run_on_scheduler(clients)  # noqa: E731
    eventually(lambda: first.done() or on_dask(plain, count) == 3, "the second has connected", SECONDS)
    end.touch()
    assert [first.result(SECONDS), second.result(SECONDS)] == [{seen(1)}, {seen(2)}]
    assert_nothing_stays(plain)


@pytest.mark.parametrize("how", ["cancelled", pytest.param("killed", marks=pytest.mark.long)])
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
def test_frames_are_shuffled_and_tasks_print_once(bring, tmp_path):
    (tmp_path / "frames.py").write_text(
        "import dask.dataframe as dd, distributed\n"
        "frame = dd.from_dict({'a': list(range(100))}, npartitions=4)\n"
        "print(frame.shuffle('a', shuffle_method='p2p').map_partitions(lambda x: x).compute().a.sum())\n"
        "distributed.get_client().submit(distributed.print, 'once').result()\n"
    )
    done = bring(working_dir=tmp_path).submit(isthmus.command("python", "frames.py", text=True))
    assert done.result(2 * SECONDS).stdout == "4950\nonce\n"


@pytest.mark.long
def test_a_module_of_the_engine_is_not_replaced(bring, tmp_path):
    (tmp_path / "iniconfig.py").write_text("")
    script = isthmus.command(
        "python", "-c", "import iniconfig, distributed; distributed.Client()", text=True, check=False
    )
    done = bring(working_dir=tmp_path).submit(script).result(SECONDS)
    assert "ImportError: Dask has another module iniconfig" in done.stderr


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
