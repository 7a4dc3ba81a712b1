"""Code and environment that a client brings to workers which do not have them, and restarts of executors."""

from __future__ import annotations

import importlib
import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import Cluster, eventually, is_alive

import isthmus
from isthmus._protocol import wire
from isthmus._tasks.shipping.shipment import Shipment
from isthmus_bridge.runtime.shipping import folders
from isthmus_bridge.runtime.shipping.limits import UNUSED_FOLDERS_MAX

MODULE = """
import os
import isthmus

VERSION = {version!r}
prepared = []

def version():
    return VERSION

def prepare():
    prepared.append(VERSION)

def nested(depth):
    if depth == 0:
        return VERSION, os.environ.get("SHOP")
    return isthmus.get_client().submit(nested, depth - 1).result()
"""


@pytest.fixture(scope="module")
def standing(tmp_path_factory):
    """One slot, so that all clients take turns in it. Its worker can import from `installed`."""
    folder = tmp_path_factory.mktemp("code")
    (folder / "installed").mkdir()
    environment = {"ISTHMUS_CODE_DIR": str(folder / "kept"), "PYTHONPATH": str(folder / "installed")}
    cluster = Cluster(folder, environment=environment | {"PYTHONDONTWRITEBYTECODE": "1"})
    try:
        cluster.scheduler()
        cluster.worker()
        yield cluster
    finally:
        cluster.stop_everything()


def write(folder, version, name="shop"):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.py").write_text(MODULE.format(version=version))
    return folder / f"{name}.py"


def value(client, expression):
    """Evaluate in a task. `m` imports a module."""
    return client.submit(lambda: eval(expression, {"m": importlib.import_module, "os": os})).result(30)


@pytest.fixture
def load(monkeypatch):
    """Imports a file in this process, for one test."""
    names = []
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def load(path):
        monkeypatch.syspath_prepend(path.parent)
        names.append(path.stem)
        return importlib.import_module(path.stem)

    yield load
    for name in names:
        del sys.modules[name]


def test_each_client_has_its_own_version_on_one_slot(standing, tmp_path):
    def nested():
        return importlib.import_module("shop").nested(2)

    write(standing.directory / "installed", "installed", "shadowed")
    paths = [[write(tmp_path / v, v, name) for name in ("shop", "shadowed")] for v in "ab"]
    with (
        standing.client() as plain,
        standing.client(py_modules=paths[0], env={"SHOP": "a"}) as first,
        standing.client(py_modules=paths[1]) as second,
    ):
        assert len({value(client, "os.getpid()") for client in (plain, first, second) * 2}) == 3
        for count in (1, 2):
            versions = [value(client, "m('shadowed').VERSION") for client in (plain, first, second)]
            assert versions == ["installed", "a", "b"]
            assert value(first, "m('shop').prepare() or m('shop').prepared") == ["a"] * count
            assert value(second, "m('shop').VERSION, os.environ.get('SHOP')") == ("b", None)
            with pytest.raises(ModuleNotFoundError):
                value(plain, "m('shop')")
        assert first.submit(nested).result(30) == ("a", "a")
        assert second.submit(nested).result(30) == ("b", None)
    eventually(lambda: not standing.listing("status")["clients"], "the clients of the tasks end too")


def test_a_working_dir_is_unpacked_once_without_clutter(standing, tmp_path):
    write(tmp_path / "space" / "inner", "w")
    for name in (".git/config", ".env", "__pycache__/x.pyc", "venv/pyvenv.cfg", "venv/lib/x.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "data.bin").write_bytes(b"x" * (3 << 20))
    (tmp_path / "run").write_text(f"#!{sys.executable}\nfrom space.inner import shop; print(shop.VERSION)")
    (tmp_path / "run").chmod(0o755)
    (tmp_path / "circle").symlink_to(tmp_path)
    (tmp_path / "nowhere").symlink_to("missing")
    os.mkfifo(tmp_path / "pipe")
    with standing.client(working_dir=tmp_path) as client, standing.client() as plain:
        assert value(client, "sorted(os.listdir())") == ["data.bin", "run", "space"]
        assert value(client, "m('space.inner.shop').VERSION, os.popen('./run').read()") == ("w", "w\n")
        folder, inode = value(client, "os.getcwd(), os.stat('data.bin').st_ino")
        assert value(plain, f"os.getcwd() != {folder!r} and 'space' not in m('sys').modules")
        with standing.client(working_dir=tmp_path) as again:
            assert value(again, "os.getcwd(), os.stat('data.bin').st_ino") == (folder, inode)
            Path(folder, "run").unlink()
            again.restart_executors()
            assert value(again, "os.path.exists('run')")


def test_a_restart_ships_edits_and_the_initializer_sees_only_them(standing, tmp_path, load):
    shop = load(write(tmp_path, 0))
    gone = write(tmp_path, 0, "gone")
    with standing.client(working_dir=tmp_path, initializer=shop.prepare) as client:
        earlier = client.submit(shop.version)
        assert earlier.result() == 0
        gone.unlink()
        for version in (1, 2):
            write(tmp_path, version)
            client.restart_executors()
            assert value(client, "m('shop').prepared, os.listdir()") == ([version], ["shop.py"])
            assert client.submit(shop.nested, 1).result() == (version, None)
        assert client.submit(abs, earlier).result() == 0
        write(tmp_path, "not shipped")
        with client.detached() as batch:
            assert batch.submit(shop.version).result() == 2
    with pytest.raises(RuntimeError, match="shutdown"):
        client.restart_executors()


PROGRAM = """
import decimal, sys, isthmus, rates

def look():
    third, decimal.getcontext().prec = decimal.Decimal(1) / 3, 2
    return rates.VERSION, len(str(third))

with isthmus.Client(sys.argv[1]) as client:
    print(*client.submit(look).result(), *client.submit(lambda: sys.argv[2:]).result())
    print(client.enqueue(lambda: __import__("only_for_jobs").VERSION).result())
"""


def test_a_program_that_runs_again_finds_nothing_of_the_last_run(standing):
    folder = standing.directory / "installed"
    (folder / "program.py").write_text(PROGRAM)
    for version in (19, 21):
        write(folder, version, "rates")
        write(folder, version, "only_for_jobs")
        command = [sys.executable, "-B", folder / "program.py", standing.address, f"--run={version}"]
        printed = subprocess.check_output(command, text=True, timeout=60)
        assert printed.split() == [str(version), "30", f"--run={version}", str(version)]


def test_the_executors_of_a_program_end_with_it_and_jobs_of_equal_code_share_theirs(standing):
    def nested_pid():
        return isthmus.get_client().options(idempotent=False).submit(os.getpid).result()

    def pid_of_batch(client):
        with client.detached() as batch:
            return batch.submit(os.getpid).result(30)

    of_jobs = set()
    for _ in range(2):
        with standing.client() as client:
            pids = {value(client, "os.getpid()"), client.submit(nested_pid).result(30)}
            of_jobs.add(client.enqueue(os.getpid).result(30))
            assert len({pid_of_batch(client) for _ in range(3)}) == 1
        eventually(lambda pids=pids: not any(map(is_alive, pids)), "the executors end")
    assert len(of_jobs) == 1


@pytest.mark.parametrize("is_shipped", [False, True])
def test_a_reloaded_module_reaches_every_verb(standing, load, tmp_path, is_shipped):
    path = write(tmp_path if is_shipped else standing.directory / "installed", "old", "edited")
    edited = load(path)
    with standing.client(py_modules=[edited] if is_shipped else []) as client:
        orders, answers = client.queue(f"orders {is_shipped}"), client.queue(f"answers {is_shipped}")
        orders.serve(lambda _: answers.put(edited.version()))
        for version in ("old", "newer"):
            pid = value(client, "os.getpid()")
            write(path.parent, version, "edited")
            importlib.reload(edited)
            assert (value(client, "os.getpid()") == pid) == (version == "old")
            orders.put("order")
            message = answers.get(30)
            message.ack()
            assert message.value == version
            assert client.submit(edited.nested, 1).result(30) == (version, None)
            assert client.enqueue(edited.version).result(30) == version
        orders.unserve()


def test_a_late_executor_refuses_a_file_that_the_program_has_not_reloaded(standing, load):
    with standing.client(max_tasks_per_child=1) as client:
        path = write(standing.directory / "installed", "old", "unreloaded")
        module = load(path)
        assert client.submit(module.version).result(30) == "old"
        write(path.parent, "newer", "unreloaded")
        with pytest.raises(isthmus.TaskNotLoadable, match=r"unreloaded\.py was edited .*importlib\.reload"):
            client.submit(module.version).result(30)
        client.restart_executors()
        assert client.submit(module.version).result(30) == "newer"


@pytest.mark.long
def test_restarts_spare_running_tasks_and_do_not_repeat(standing, tmp_path):
    def waits():
        (tmp_path / "began").touch(exist_ok=False)
        while not (tmp_path / "go").exists():
            os.sched_yield()
        return os.getpid()

    with standing.client() as first, standing.client() as second:
        running = first.submit(waits)
        eventually((tmp_path / "began").exists, "the task begins")
        for _ in range(300):
            first.restart_executors()
        second.restart_executors()
        queued = first.options(idempotent=False).submit(os.getpid)
        (tmp_path / "go").touch()
        assert running.result(30) != queued.result(30)
        value(second, "0")
        assert len({value(client, "os.getpid()") for client in (first, second) * 3}) == 2


def test_max_tasks_per_child(standing):
    with standing.client(max_tasks_per_child=2) as client:
        pids = list(client.options(idempotent=False).map(lambda _: os.getpid(), range(6)))
        assert [pids.count(pid) for pid in pids] == [2] * 6
        eventually(lambda: not is_alive(pids[-1]), "the process ends without a further task")


def test_an_embedded_cluster(tmp_path, load, monkeypatch):
    monkeypatch.setenv("ISTHMUS_CODE_DIR", str(tmp_path / "kept"))
    shop = load(write(tmp_path, "old"))
    with isthmus.Client(slots=2, py_modules=[shop]) as client:
        write(tmp_path, "new")
        assert client.submit(shop.version).result() == "old"
        importlib.reload(shop)
        assert set(client.map(lambda _: shop.version(), range(100))) == {"new"}


@pytest.mark.parametrize(
    ("arguments", "kind", "words"),
    [
        ({"py_modules": "shop"}, TypeError, "is a list"),
        ({"py_modules": ["no_such"]}, FileNotFoundError, "does not exist"),
        ({"py_modules": [sys]}, ValueError, "give a path"),
        ({"py_modules": [sys.executable]}, ValueError, "cannot be imported"),
        ({"working_dir": __file__}, NotADirectoryError, "is none"),
        ({"env": {"A": 1}}, TypeError, "are strings"),
        ({"env": {"A=B": ""}}, ValueError, "cannot be set"),
        ({"max_tasks_per_child": 0}, ValueError, ">= 1"),
        ({"max_tasks_per_child": 1.5}, TypeError, "an integer"),
    ],
)
def test_bad_arguments(arguments, kind, words):
    with pytest.raises(kind, match=words):
        isthmus.Client(**arguments)


def test_too_much_is_refused_and_changes_nothing(standing, tmp_path):
    write(tmp_path, 1)
    with standing.client(working_dir=tmp_path) as client:
        with (tmp_path / "weights").open("wb") as file:
            file.truncate(1 << 40)
        with pytest.raises(isthmus.LimitExceeded, match=r"64 MiB; .*weights has"):
            client.restart_executors()
        assert value(client, "os.listdir()") == ["shop.py"]


def test_the_first_format_of_a_setup_is_still_read(standing, monkeypatch):
    """Journals contain such arguments."""
    stored = {
        "files": {"py_modules/shop.py": b"VERSION = 1", "working_dir/run": b""},
        "executable": ["working_dir/run"], "removed": [], "has_working_dir": True, "env": {"SHOP": "a"},
        "max_tasks": 9, "restart": 1, "inherited": [[7, 1]],
    }  # fmt: skip
    setup = pickle.dumps((("isthmus-code/1",), stored), 5)
    monkeypatch.setattr(Shipment, "for_job", lambda *_: (wire.PICKLE, setup, setup))
    with standing.client() as client:
        job = client.enqueue(lambda: (__import__("shop").VERSION, os.environ["SHOP"], os.listdir()))
        assert job.result(30) == (1, "a", ["run"])


def test_the_store_is_private_and_bounded(tmp_path, monkeypatch):
    monkeypatch.setattr(folders, "ROOT", str(tmp_path))
    for name in ("../x", "/x", "a/../../x"):
        with pytest.raises(ValueError, match="not a name inside"):
            folders.digest({name: (b"", False)})
    used = folders.Folder("used", {"a": (b"", False)})
    for number in range(UNUSED_FOLDERS_MAX + 5):
        folders.Folder(str(number), {"a": (b"", False)}).release()
    assert len(os.listdir(tmp_path)) == UNUSED_FOLDERS_MAX + 2
    assert os.listdir(used.path) == ["a"]
    used.release()
    tmp_path.chmod(0o777)
    with pytest.raises(PermissionError, match="ISTHMUS_CODE_DIR"):
        folders.Folder("open", {})


def test_a_client_leaves_the_standard_library_and_its_tmpdir_to_others(standing, tmp_path):
    (tmp_path / "colorsys.py").write_text("")
    with standing.client(working_dir=tmp_path) as hiding:
        error = hiding.submit(abs, 1).exception(60)
        assert "would import colorsys from the standard library" in str(error)
    with standing.client(env={"TMPDIR": str(tmp_path)}) as first:
        assert value(first, "m('tempfile').gettempdir()") == str(tmp_path)
    with standing.client() as second:
        assert value(second, "m('colorsys').rgb_to_hsv(0, 0, 0)") == (0, 0, 0)
        assert value(second, "m('tempfile').gettempdir()") != str(tmp_path)
