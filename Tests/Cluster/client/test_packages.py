"""Environments that workers build for `packages` and `project`."""

from __future__ import annotations

import functools
import json
import logging
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback
from pathlib import Path

import cloudpickle
import pytest
import uv
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import STORED, eventually, is_alive, temporary_cluster
from kit.needs import VENV
from kit.servers import bare_python
from kit.wheels import settings, slow_source, wheel

import isthmus

VERSION = "__import__('numpy').__version__"
PROJECT = '[project]\nname = "shop"\nversion = "1"\nrequires-python = ">=3.10"\n'


@pytest.fixture(scope="module")
def wheels(tmp_path_factory):
    """Its NumPy is a C extension with the name of one that the workers have."""
    folder = tmp_path_factory.mktemp("wheels")
    for version in ("0.1", "0.2"):
        wheel(folder, "numpy", version, is_native=True)
    wheel(folder, "plugin", "1", "numpy==0.1", "isthmus")
    wheel(folder, "cloudpickle", "2.0")
    wheel(folder, "small", "1")
    return folder


@pytest.fixture(scope="module")
def shared(wheels):
    """One slot, for which all clients compete."""
    with temporary_cluster() as cluster:
        (cluster.directory / "small.py").write_text("__version__ = 'of the worker'")
        cluster.environment = settings(wheels, cluster.directory / "my caches")
        cluster.environment["PYTHONPATH"] = str(cluster.directory)
        cluster.scheduler()
        cluster.worker()
        yield cluster


@pytest.fixture
def standing(shared):
    yield shared
    while shared.clients:
        shared.clients.pop().shutdown(cancel_futures=True)


def value(client, expression=VERSION):
    return client.submit(eval, expression, {}).result(SECONDS)


def failure(cluster, **arguments):
    with cluster.client(**arguments) as client, pytest.raises(isthmus.InitializerFailed) as raised:
        value(client)
    return str(raised.value)


def test_a_client_learns_that_a_file_of_the_worker_has_changed(tmp_path, caplog):
    read = "(__import__('importlib.resources').resources.files('rates') / 'origin').read_text()"
    with temporary_cluster() as cluster:
        cluster.environment = settings(tmp_path / "wheels", tmp_path / "caches")
        file = wheel(tmp_path / "wheels", "rates", "1", origin="old")
        cluster.scheduler()
        cluster.worker()
        for _ in range(2):
            assert value(cluster.client(packages=["rates"]), read) == "old"
        assert "has changed" not in caplog.text
        wheel(file.parent, "rates", "1", origin="new")
        with cluster.client(packages=["rates"]) as client:
            assert value(client, read) == "old"
        assert f"{file.parent} has changed on a worker" in caplog.text
        assert value(cluster.client(packages=["rates", "--refresh"]), read) == "new"


def test_versions_run_side_by_side_and_keep_their_processes(standing):
    clients = [standing.client(packages=some) for some in (["numpy==0.1"], ["numpy==0.2"], [])]
    both = f"{VERSION}, __import__('os').getpid()"
    first = [value(client, both) for client in clients]
    assert [version for version, _ in first] == ["0.1", "0.2", eval(VERSION)]
    futures = [client.submit(eval, both, {}) for client in clients * 50]
    assert [future.result(SECONDS) for future in futures] == first * 50
    with pytest.raises(ModuleNotFoundError, match="pytest"):
        value(clients[0], "__import__('pytest')")


def test_the_client_of_a_task_can_use_a_chunk_port(standing):
    # That module imports all that the port needs, and checks its version.
    sealed = "__import__('importlib').import_module('isthmus._transport.sealed')"
    with standing.client(packages=["numpy==0.1"]) as client:
        assert value(client, f"len({sealed}.AESGCM(bytes(32)).encrypt(bytes(12), b'a', None))") == 17


def test_it_applies_to_all_that_the_client_starts(standing, tmp_path):
    class Actor:
        def version(self):
            return eval(VERSION)

    def nested():
        inner = isthmus.get_client()
        return inner.gather([inner.submit(eval, VERSION, {}) for _ in range(2)])

    # So large that the setup is an attachment.
    (tmp_path / "shipped.py").write_text("from numpy import __version__\n" + "#" * (2 << 20))
    with standing.client(packages=["plugin", "small"], py_modules=[tmp_path / "shipped.py"]) as client:
        assert value(client, "__import__('shipped').__version__") == "0.1"
        assert client.submit(nested).result(SECONDS) == ["0.1", "0.1"]
        assert value(client.options(mode="thread", concurrency=2)) == "0.1"
        assert client.actor(Actor).version().result(SECONDS) == "0.1"
        assert client.enqueue(eval, VERSION, {}).result(SECONDS) == "0.1"
        script = "numpy-version; python -c 'import small; print(small.__version__)'"
        assert client.submit(subprocess.getoutput, script).result(SECONDS) == "0.1\n1"
        before = client.submit(os.getpid).result(SECONDS)
        client.restart_executors()
        assert value(client, f"{VERSION}, __import__('os').getpid() != {before}") == ("0.1", True)
    refusal = pytest.raises(ValueError, match="working_dir works only on the workers of Isthmus")
    with standing.client(working_dir=tmp_path) as client, refusal:
        client.options(backend="dask")


def test_cached_results_belong_to_their_packages(standing, tmp_path):
    def version():
        return subprocess.getoutput("numpy-version"), time.time()

    views = [standing.client(packages=[f"numpy==0.{one}"]).options(cache=tmp_path) for one in (1, 2, 1)]
    first, second, again = (view.submit(version).result(SECONDS) for view in views)
    assert (first[0], second[0], again) == ("0.1", "0.2", first)


def test_a_wheel_that_was_built_again_has_its_own_results(standing, tmp_path):
    def origin():
        return subprocess.getoutput('cat "$VIRTUAL_ENV"/lib/*/site-packages/tax/origin')

    for text in ("old", "new"):
        file = wheel(tmp_path, "tax", "1", origin=text)
        for packages in ([f"tax @ {file.as_uri()}"], ["tax", f"--find-links {tmp_path}"]):
            view = standing.client(packages=packages).options(cache=tmp_path / "results")
            assert view.submit(origin).result(SECONDS) == text


def test_a_failure_has_the_words_of_the_resolver_and_can_be_mended(standing, wheels, capsys):
    words = failure(standing, packages=["plugin", "numpy==0.2"])
    assert words.startswith("the packages cannot be installed on worker worker (host ")
    assert "on numpy==0.1" in words
    assert "needs cloudpickle>=3" in failure(standing, packages=["cloudpickle==2.0"])
    assert "small==1 --no-deps" in failure(standing, packages=["small==1 --no-deps"])
    assert "late was not found" in failure(standing, packages=["late"])
    wheel(wheels, "late", "3")
    assert value(standing.client(packages=["late"]), "__import__('late').__version__") == "3"
    eventually(lambda: "isthmus: worker worker: + late==3" in capsys.readouterr().err, "progress is shown")


def test_a_client_with_an_initializer_knows_by_the_code_that_it_may_go_on(standing):
    with standing.client(packages=["absent"], initializer=int) as client:
        for _ in range(2):
            future = client.submit(int)
            assert isinstance(future.exception(SECONDS), isthmus.InitializerFailed)
            assert future.outcome.reason == "initializerFailed"


def test_a_worker_that_cannot_build_leaves_the_work_to_others(cluster, wheels, tmp_path):
    class Actor:
        def version(self):
            return eval(VERSION)

    def meet():
        return vars(sys).setdefault("meeting", threading.Barrier(4)).wait(SECONDS)

    cluster.scheduler()
    for name, folder, slots in (("unable", tmp_path, 2), ("able", wheels, 1)):
        cluster.environment = settings(folder, cluster.directory / f"cache of {name}")
        cluster.worker("--label", f"is={name}", name=name, slots=slots)
    client = cluster.client(packages=["numpy==0.1"])
    futures = [client.options(idempotent=False).submit(eval, VERSION, {}) for _ in range(30)]
    actor = client.actor(Actor)
    with pytest.raises(isthmus.InitializerFailed, match=r"(?s)on worker unable .*numpy was not found"):
        value(client.options(affinity={"is": "unable"}))
    futures += [actor.version(), *(client.enqueue(eval, VERSION, {}) for _ in range(4))]
    assert [future.result(SECONDS) for future in futures] == ["0.1"] * 35
    threads = client.options(mode="thread", concurrency=4)
    assert sorted(client.gather([threads.submit(meet) for _ in range(4)], SECONDS)) == [0, 1, 2, 3]
    nowhere = cluster.client(packages=["absent"])
    for view in (nowhere, nowhere.options(mode="thread", concurrency=4)):
        with pytest.raises(isthmus.InitializerFailed, match="absent was not found"):
            value(view)


@pytest.mark.parametrize("own_tomli", [None, "2.3"])
def test_a_worker_fetches_the_libraries_for_toml_that_its_python_lacks(cluster, wheels, tmp_path, own_tomli):
    python = bare_python(tmp_path)
    (site,) = tmp_path.glob("bare/lib/*/site-packages")
    (site / "cloudpickle").symlink_to(Path(cloudpickle.__file__).parent)
    if own_tomli:
        shutil.unpack_archive(wheel(tmp_path, "tomli", own_tomli), site, "zip")
    (tmp_path / "pyproject.toml").write_text(PROJECT + 'dependencies = ["numpy==0.1"]')
    cluster.scheduler()
    cluster.environment = settings(wheels, tmp_path / "caches")
    cluster.environment["PATH"] = f"{Path(uv.find_uv_bin()).parent}:{os.defpath}"
    cluster.environment["UV_FIND_LINKS"] += f",{tmp_path}"
    cluster.start("worker", "worker", "--connect", cluster.address, "--slots", "1", "--python", str(python))
    with pytest.raises(isthmus.InitializerFailed, match=r"lacks tomli==\S+ tomli-w==\S+, which could not be"):
        value(cluster.client(packages=["small"]))
    for file in (VENV / "essentials").glob("tomli*.whl"):
        shutil.copy(file, tmp_path)
    assert value(cluster.client(project=tmp_path)) == "0.1"


def test_the_cure_for_a_missing_library_is_to_list_it(standing):
    client = standing.client(packages=["numpy==0.1"])
    for future in (client.submit(pytest.approx, 1), client.submit(exec, "import pytest", {})):
        words = "".join(traceback.format_exception(future.exception(SECONDS)))
        assert "add the module's package to the client's `packages`" in words
        assert f'asks for: packages=["pytest=={pytest.__version__}"]' in words
        assert "Install" not in words
    with pytest.raises(ImportError, match='add "tqdm" to the client'):
        value(client, "__import__('isthmus').progress([])")


def test_a_project_can_be_in_the_home_folder(standing, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "pyproject.toml").write_text(PROJECT + 'dependencies = ["numpy"]')
    assert value(standing.client(project="~/pyproject.toml")) == "0.2"


def test_a_task_waits_for_its_build_through_two_restarts(cluster, wheels, tmp_path):
    state = ("--state", str(cluster.directory / "state"))
    slow_source(wheels, "gated", tmp_path / "gate")
    cluster.environment = settings(wheels, tmp_path)
    cluster.scheduler(*state)
    cluster.worker()
    client = cluster.client(packages=["gated"])
    future = client.options(idempotent=False).submit(os.mkdir, tmp_path / "once")
    eventually((tmp_path / "gate.builds").exists, "the build begins")
    # These would take the slot if the first task were given back.
    urgent = [client.options(priority=1).submit(abs, -1) for _ in range(20)]
    for _ in range(2):
        cluster.kill("scheduler")
        cluster.scheduler(*state)
        eventually(client.nodes, "the worker is back")
    (tmp_path / "gate").touch()
    assert client.gather([future, *urgent], SECONDS) == [None] + [1] * 20


def test_a_project_has_the_versions_of_its_lock(standing, tmp_path, caplog):
    file, rest = tmp_path / "pyproject.toml", '\n[project.optional-dependencies]\nmore = ["small"]\n'
    file.write_text(PROJECT + 'dependencies = ["numpy"]' + rest, "utf-8-sig", newline="\r\n")
    assert value(standing.client(project=file)) == "0.2"
    eventually(lambda: "not used of pyproject.toml: optional-dependencies.more" in caplog.text, "it is named")
    command = [sys.executable, "-m", "uv", "lock", "--python", sys.executable, "-P", "numpy==0.1"]
    subprocess.run(command, cwd=tmp_path, env=os.environ | standing.environment, check=True)
    client = standing.client(project=tmp_path, packages=["shop[more]", "plugin"])
    assert value(client, f"{VERSION}, __import__('small').__version__") == ("0.1", "1")
    for edited in ('["numpy>0.1"]', '["numpy", "plugin"]'):
        file.write_text(f"{PROJECT}dependencies = {edited}{rest}")
        assert "run `uv lock`" in failure(standing, project=file)


def test_a_project_can_name_a_folder_of_wheels(standing, tmp_path):
    wheel(tmp_path, "beside", "4")
    text = 'dependencies = ["beside", "isthmus"]\n[tool.uv]\nsources.isthmus.path = ".."\n'
    text += (
        'sources.beside.index = "own"\nindex = [{name = "own", url = ".", format = "flat", explicit = true}]'
    )
    (tmp_path / "pyproject.toml").write_text(PROJECT + text)
    assert value(standing.client(project=tmp_path), "__import__('beside').__version__") == "4"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("numpy==0.1", "no valid pyproject.toml"),
        (PROJECT + 'dynamic = ["dependencies"]', "no list `dependencies`"),
        (PROJECT + 'dependencies = "numpy"', "has to be a list of strings"),
        (PROJECT + 'dependencies = ["-e ."]', "is no requirement"),
        (PROJECT + 'dependencies = ["a"]\n[tool.uv.sources]\na.path = "../a"', "is a path of the client"),
        (PROJECT + 'dependencies = ["numpy"]\n[tool.uv]\nresolution = "best"', "best"),
        (PROJECT.replace(">=3.10", ">=3.99") + "dependencies = []", ">=3.99"),
    ],
)
def test_a_project_that_cannot_be_followed_is_refused(standing, tmp_path, text, words):
    (tmp_path / "pyproject.toml").write_text(text)
    assert words in failure(standing, project=tmp_path)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"packages": "numpy"}, TypeError),
        ({"packages": [sys]}, TypeError),
        ({"project": 1}, TypeError),
        ({"project": "no_such"}, FileNotFoundError),
        ({"packages": ["no_such.txt"]}, FileNotFoundError),
        *(({"packages": [one]}, ValueError) for one in ("", "--no-deps", "a\n-r b", "a b", "dist/a.whl")),
    ],
)
def test_bad_arguments(arguments, error):
    with pytest.raises(error, match=next(iter(arguments))):
        isthmus.Client(**arguments)


def test_a_long_build_is_made_once_and_survives_kills(cluster, wheels, tmp_path, caplog):
    caplog.set_level(logging.INFO, "isthmus.packages")
    gate, log = tmp_path / "gate", tmp_path / "gate.builds"
    slow_source(wheels, "slow", gate)
    log.touch()

    def build(number):
        return int(eventually(lambda: log.read_text().split()[number:], "a build begins")[0])

    cluster.environment = settings(wheels, tmp_path)
    cluster.scheduler()
    cluster.worker(name="first", slots=2)
    client = cluster.client(packages=["slow"])
    submit = functools.partial(client.options(timeout=3).submit, eval, "__import__('slow').__version__", {})
    futures = [submit()]
    os.kill(build(0), signal.SIGKILL)
    keeper = build(1)
    assert value(cluster.client(), "1 + 1") == 2
    assert submit().cancel()
    cluster.kill("first")
    eventually(lambda: not is_alive(keeper), "the build ends with its worker")
    for name in ("second", "third"):
        cluster.worker(name=name, slots=2)
    futures, began = futures + [submit() for _ in range(7)], time.monotonic()
    eventually(lambda: "waiting for another worker" in caplog.text, "both need it")
    eventually(lambda: time.monotonic() > began + 3, "the tasks' time has passed")
    gate.touch()
    assert client.gather(futures, SECONDS) == ["1"] * 8
    assert len(log.read_text().split()) == 3


def test_the_cache_drops_only_what_is_not_in_use(wheels, tmp_path, monkeypatch):
    for name, setting in (settings(wheels, tmp_path) | {"ISTHMUS_PACKAGES_GIB": "0"}).items():
        monkeypatch.setenv(name, setting)

    def folder(client):
        return Path(value(client, "__import__('sys').prefix"))

    with isthmus.Client(slots=1, packages=["numpy==0.1"]) as staying:
        kept = folder(staying)
        with isthmus.Client(slots=1, packages=["numpy==0.2"]) as leaving:
            dropped = folder(leaving)
        with isthmus.Client(staying.address, packages=["small"]) as third:
            assert folder(third).is_relative_to(tmp_path / "isthmus/packages")
        assert (kept.exists(), dropped.exists(), value(staying)) == (True, False, "0.1")
        shutil.rmtree(tmp_path / "isthmus")
        staying.restart_executors()
        assert value(staying) == "0.1"


def test_definitions_keep_their_packages_over_a_restart(cluster, wheels, tmp_path):
    state = ("--state", str(cluster.directory / "state"))
    cluster.environment = settings(wheels, cluster.directory)
    cluster.scheduler(*state)

    def note(name):
        (tmp_path / f"{name} {eval(VERSION)}").touch()

    with cluster.client(packages=["numpy==0.1"]) as defining:
        defining.queue("orders").serve(note)
        defining.schedule("tick", 0.2, note, "tick")
    client = cluster.client(packages=["numpy==0.2"])
    client.queue("orders").put("order").result(SECONDS)
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    cluster.worker()
    assert value(client) == "0.2"
    eventually(lambda: set(os.listdir(tmp_path)) == {"order 0.1", "tick 0.1"}, "both run")


def test_a_stored_request_is_read():
    from isthmus_bridge.packages import plans

    plan = plans.of((STORED / "packages-1.json").read_bytes())
    assert (plan.packages, plan.is_project, plan.files["uv.lock"]) == (["small"], True, "version = 1\n")
    marked = json.loads((STORED / "packages-1.json").read_bytes()) | {"lock": "\ufeffversion = 1\n"}
    assert plans.of(json.dumps(marked).encode()).files == plan.files


@pytest.mark.long
def test_executors_end_with_their_last_client(standing):
    with standing.client(packages=["small>0"]) as client:
        executor = client.submit(lambda: isthmus.get_client().submit(os.getpid).result()).result(SECONDS)
    eventually(lambda: not is_alive(executor), "it ends")


@pytest.mark.long
def test_a_package_that_breaks_python_is_named(standing, wheels):
    import zipfile

    with zipfile.ZipFile(wheel(wheels, "broken", "1"), "a") as archive:
        archive.writestr("broken.pth", "import os; os.write(2, b'no licence'); os._exit(3)\n")
    assert "no licence" in failure(standing, packages=["broken"])
    assert value(standing.client(), "1 + 1") == 2


def test_appended_folders_do_not_hide_installed_packages(tmp_path, monkeypatch):
    for name in ("iniconfig", "only_here"):
        (tmp_path / f"{name}.py").touch()
    monkeypatch.setattr(sys, "path", [*sys.path, str(tmp_path)])
    with isthmus.Client(slots=1) as client:
        assert "site-packages" in value(client, "__import__('iniconfig').__file__")
        assert value(client, "__import__('only_here').__file__") == str(tmp_path / "only_here.py")
