"""A bundle of a program with IsthmusEmbedded starts at any path, read-only and without a network."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from kit import wheels
from kit.cluster import RELEASE
from kit.servers import RESOURCES, Server, bare_python, deploy, machine, runtime_folder

pytestmark = pytest.mark.xdist_group("bundle")

#: Swift Build names this folder, and the native build system names `RESOURCES`.
PROJECT = "Shop_Shop.bundle/python"
PRIVATE = (f"{PROJECT}/.env", f"{PROJECT}/shop/.aws/credentials", f"{PROJECT}/venv/pyvenv.cfg")
PUBLIC = "Shop_Shop.bundle/site/.well-known/security.txt"
ABOUT = f"{RESOURCES}/isthmus-bundle/bundle.json"
#: Root may write anywhere, so a mode would not make the folder read-only.
AS_IN_A_CONTAINER = 'mount --bind -o ro "$1" "$1" && mount --bind -o ro "$HOME" "$HOME" && exec "$1/server"'


def make(program, folder, variables):
    return subprocess.run(
        [program], env=variables | {"ISTHMUS_MAKE_BUNDLE": str(folder)}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, check=False,
    )  # fmt: skip


@pytest.fixture(scope="module")
def bundle(tmp_path_factory):
    """Nothing is left of the machine that has made it."""
    builder, folder = tmp_path_factory.mktemp("builder"), tmp_path_factory.mktemp("bundle") / "dist"
    program = deploy(builder / "build")
    # A clone has such a link after `make demo`.
    (program.parent / RESOURCES / "isthmus/bin").mkdir()
    (program.parent / RESOURCES / "isthmus/bin/isthmus").symlink_to("../../../../.build/release/isthmus")
    (project := program.parent / PROJECT).mkdir(parents=True)
    (project / "pyproject.toml").write_text('[project]\nname = "shop"\ndependencies = ["tea"]\n')
    for name in (*PRIVATE, PUBLIC):
        (program.parent / name).parent.mkdir(parents=True, exist_ok=True)
        (program.parent / name).touch()
    (builder / "pyproject.toml").write_text('[project]\nname = "the-repository"\nversion = "1"\n')
    wheels.wheel(builder, "tea", "1.5", is_native=True)
    variables = machine(builder, bare_python(builder), builder) | {"PROJECT": str(project)}
    done = make(program, folder, variables)
    assert (done.returncode, "the bundle is ready" in done.stderr) == (0, True), done.stderr
    shutil.rmtree(builder)
    return folder


@pytest.fixture
def copy(bundle, tmp_path):
    return shutil.copytree(bundle, tmp_path / "srv/a shop", symlinks=True, copy_function=shutil.copy)


def target(folder, copy, python):
    """The variables of a machine that has no index."""
    (folder / "home").mkdir(exist_ok=True)
    own = {"HOME": str(folder / "home"), "PROJECT": str(copy / PROJECT)}
    return machine(folder, python) | {"PIP_FIND_LINKS": "", "UV_FIND_LINKS": ""} | own


def failure(copy, folder):
    with Server(copy / "server", folder, target(folder, copy, sys.executable)) as server:
        line = server.line()
        assert (line.split()[0], server.status()) == ("failed", 1)
        return line


def test_a_bundle_leaves_out_what_shipping_leaves_out(bundle):
    assert [name for name in (*PRIVATE, PUBLIC) if (bundle / name).exists()] == [PUBLIC]


@pytest.mark.needs("namespaces")
def test_a_read_only_copy_starts_without_a_network(copy, tmp_path):
    assert not [path for path in copy.rglob("*") if path.is_symlink()]
    # In the namespace the user is root, whose usual folders in /tmp may be those of the real one.
    variables = target(tmp_path, copy, bare_python(tmp_path)) | {"TMPDIR": str(tmp_path)}
    alone = ["unshare", "-rnm", "sh", "-c", AS_IN_A_CONTAINER, "sh"]
    with runtime_folder() as own, Server(copy, tmp_path, variables | own, prefix=alone) as server:
        assert server.ask("python __import__('tea').__version__") == "ok 1.5"
        assert server.ask("swift __import__('tea').__version__") == "ok 1.5"
        assert server.ask("stream ab") == "ok a,b"
        assert server.ask("python __import__('subprocess').getoutput('tea-version')") == "ok 1.5"
        assert server.ask("python __import__('importlib.metadata').metadata.version('tea')") == "ok 1.5"
        for module in ("tea", "cloudpickle", "isthmus"):
            file = server.ask(f"python __import__('{module}').__file__").removeprefix("ok ")
            assert Path(file).resolve().is_relative_to(copy)
        assert server.ask("python __import__('os').path.exists(__import__('tea').__cached__)") == "ok True"


def test_tasks_do_not_see_the_packages_of_the_machine(copy, tmp_path):
    with Server(copy / "server", tmp_path, target(tmp_path, copy, sys.executable)) as server:
        assert "No module named 'pytest'" in server.ask("python __import__('pytest')")


def test_a_requirements_file_moves_with_the_program(tmp_path):
    program = deploy(tmp_path / "build")
    (program.parent / PROJECT).mkdir(parents=True)
    file = f"{PROJECT}/requirements.txt"
    (program.parent / file).write_text("tea\n")
    wheels.wheel(tmp_path, "tea", "2.0")
    variables = machine(tmp_path, sys.executable, tmp_path) | {"PROJECT": str(program.parent / file)}
    copy = tmp_path / "dist"
    assert make(program, copy, variables).returncode == 0
    variables = target(tmp_path, copy, sys.executable) | {"PROJECT": str(copy / file)}
    with Server(copy / "server", tmp_path, variables) as server:
        assert server.ask("python __import__('tea').__version__") == "ok 2.0"


def test_changed_requirements_are_refused(copy, tmp_path):
    (copy / PROJECT / "pyproject.toml").write_text('[project]\nname = "shop"\ndependencies = ["tea>1"]\n')
    assert f"What differs: {PROJECT}/pyproject.toml. Undo that" in failure(copy, tmp_path)


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"python": "cpython-39-x86_64-linux-gnu"}, "is for cpython-39-x86_64-linux-gnu, and "),
        ({"format": 2}, "of another release"),
        ({"request": {}}, "was made for other packages"),
    ],
)
def test_a_bundle_that_does_not_fit_is_refused(copy, tmp_path, change, words):
    (copy / ABOUT).write_text(json.dumps(json.loads((copy / ABOUT).read_text()) | change))
    assert words in failure(copy, tmp_path)


def test_what_prevents_a_bundle_is_named_and_leaves_nothing(bundle, tmp_path):
    program, variables = deploy(tmp_path / "build"), machine(tmp_path, sys.executable)
    (tmp_path / "pyproject.toml").write_text('[project]\nname = "shop"\ndependencies = ["no-such-tea"]\n')
    out = tmp_path / "out"
    out.mkdir()
    for done, words in [
        (make(program, tmp_path, variables), "exists: remove it"),
        (make(bundle / "server", out / "dist", variables), "is in a bundle already"),
        (make(program, out / "dist", variables | {"PROJECT": str(tmp_path)}), "no-such-tea"),
        (make(program, out / "dist", variables | {"ISTHMUS_BINARY": str(RELEASE / "isthmus")}), "unset it"),
    ]:
        assert (done.returncode, words in done.stderr) == (1, True), done.stderr
    assert not list(out.iterdir())
