"""The children of a task import what the task would, also from folders that were appended to `sys.path`."""

from __future__ import annotations

import ast
import os
import subprocess
import sys
import sysconfig
import venv
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.interpreters import EACH_PYTHON

import isthmus
from isthmus._client import embedded
from isthmus_bridge.drivers import current
from isthmus_bridge.packages import building
from isthmus_bridge.runtime import path_order

SECONDS = 60
#: `late` has a module of each name: one that is also installed, one of the standard library, and its own.
PROBE = """
import colorsys, iniconfig, only_late, sitecustomize
FOUND = " ".join(module.__file__ for module in (colorsys, iniconfig, only_late, sitecustomize))
"""
PRINT = "import probe; print(probe.FOUND, end='')"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("path")
    for name in ("early/sitecustomize", "late/colorsys", "late/iniconfig", "late/only_late"):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / f"{name}.py").touch()
    (folder / "early/probe.py").write_text(PROBE)
    return folder


def path_with(folder: Path) -> list[str]:
    return [str(folder / "early"), *sys.path, str(folder / "late")]


@pytest.fixture(scope="module")
def client(folder: Path) -> Iterator[isthmus.Client]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "path", path_with(folder))
        client = isthmus.Client(slots=1)
    with client:
        yield client


@pytest.fixture(scope="module")
def of_task(client: isthmus.Client, folder: Path) -> str:
    found: str = client.submit(eval, "__import__('probe').FOUND", {}).result(SECONDS)
    assert [Path(one).parent == folder / "late" for one in found.split()] == [False, False, True, False]
    assert found.endswith("early/sitecustomize.py")
    return found


@pytest.fixture
def environment(folder: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """That of an embedded cluster."""
    with monkeypatch.context() as patch:
        patch.setattr(sys, "path", path_with(folder))
        return os.environ | embedded.import_path()


def printed(script: str, environment: dict[str, str], python: str | Path = sys.executable) -> str:
    done = subprocess.run(
        [python, "-c", script], env=environment, capture_output=True, text=True, timeout=SECONDS, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def in_child(script: str) -> str:
    return f"import subprocess, sys; subprocess.run([sys.executable, '-c', {script!r}], check=True)"


@pytest.mark.parametrize("script", [PRINT, in_child(PRINT)], ids=["child", "grandchild"])
def test_a_subprocess_imports_what_its_task_does(client: isthmus.Client, of_task: str, script: str) -> None:
    child = client.submit(subprocess.check_output, [sys.executable, "-c", script], text=True)
    assert child.result(SECONDS) == of_task


def test_a_command_imports_what_a_task_does(client: isthmus.Client, of_task: str) -> None:
    done = client.submit(isthmus.command(sys.executable, "-c", PRINT)).result(SECONDS)
    assert done.stdout.decode() == of_task


@pytest.mark.parametrize("method", ["spawn", "forkserver"])
def test_a_pool_imports_what_its_task_does(client: isthmus.Client, of_task: str, method: str) -> None:
    def task() -> list[str]:
        import multiprocessing

        context = multiprocessing.get_context(method)
        # A fork server imports these before it gets the path of its parent.
        context.set_forkserver_preload(["probe"])
        with context.Pool(1) as pool:
            own = pool.apply(eval, ("__import__('probe').FOUND", {}))
            return [own, pool.apply(subprocess.check_output, ([sys.executable, "-c", PRINT],)).decode()]

    assert client.submit(task).result(SECONDS) == [of_task, of_task]


@pytest.mark.parametrize("python", EACH_PYTHON)
def test_each_python_orders_its_path_and_runs_the_hidden_sitecustomize(
    python: Path, folder: Path, environment: dict[str, str]
) -> None:
    script = "import sys; print(sys.path[-1], sys.modules['sitecustomize'].__file__, sys.path.count({!r}))"
    found = printed(script.format(current.STARTUP), environment, python)
    assert found.split() == [str(folder / "late"), str(folder / "early/sitecustomize.py"), "0"]


@pytest.mark.parametrize(
    "file", [path_order.__file__, f"{current.STARTUP}/sitecustomize.py"], ids=os.path.basename
)
def test_what_each_python_runs_has_no_new_syntax(file: str) -> None:
    new = (ast.JoinedStr, ast.NamedExpr, ast.AnnAssign, ast.Starred, ast.ImportFrom)
    for node in ast.walk(ast.parse(Path(file).read_text(encoding="ascii"))):
        assert not isinstance(node, new), ast.unparse(node)
        assert not getattr(node, "annotation", None), ast.unparse(node)
        assert not getattr(node, "returns", None), ast.unparse(node)


def test_a_folder_that_a_task_puts_first_stays_first(folder: Path, environment: dict[str, str]) -> None:
    environment["PYTHONPATH"] = f"{folder}/late:{environment['PYTHONPATH']}"
    assert f"{folder}/late/iniconfig.py" in printed(PRINT, environment)


@pytest.mark.parametrize("change", ["hidden", "replaced", "all_last"])
def test_an_executor_hands_on_its_order_whatever_its_variables_are(
    change: str, environment: dict[str, str], tmp_path: Path
) -> None:
    path = environment["PYTHONPATH"]
    # As with shipped code, with a client's `env`, and in a built environment.
    (tmp_path / "sitecustomize.py").touch()
    environment |= {
        "hidden": {"PYTHONPATH": f"{tmp_path}:{path}"},
        "replaced": {"PYTHONPATH": path.removeprefix(f"{current.STARTUP}:")},
        "all_last": {path_order.VARIABLE: path},
    }[change]
    show = "import sys; print(sys.path, flush=True)"
    arrange = "from isthmus_bridge.runtime import path_order; path_order.arrange()"
    own, of_child = printed(f"{arrange}; {show}; {in_child(show)}", environment).splitlines()
    assert own == of_child


def test_a_built_environment_comes_first_and_still_runs_our_sitecustomize(
    folder: Path, environment: dict[str, str], tmp_path: Path
) -> None:
    venv.create(tmp_path, symlinks=True)
    (site,) = tmp_path.glob("lib/*/site-packages")
    building._lend(site, {})
    for name in ("iniconfig", "sitecustomize"):
        (site / f"{name}.py").touch()
    # As the worker does. Drivers need our `sitecustomize`, and only that removes its folder.
    environment[path_order.VARIABLE] = environment["PYTHONPATH"]
    script = f"{PRINT}; import sys; assert {current.STARTUP!r} not in sys.path"
    found = printed(script, environment, tmp_path / "bin/python").split()[1:]
    assert found == [f"{site}/iniconfig.py", f"{folder}/late/only_late.py", f"{site}/sitecustomize.py"]


def test_without_appended_folders_no_sitecustomize_is_added(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", ["/early", sysconfig.get_path("stdlib"), sysconfig.get_path("purelib")])
    assert embedded.import_path() == {"PYTHONPATH": "/early", path_order.VARIABLE: ""}
