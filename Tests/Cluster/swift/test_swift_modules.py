"""A Swift program imports the modules beside it, unless they would hide others or are not safe."""

from __future__ import annotations

import sys

import pytest
from kit.servers import Server, deploy, machine

pytestmark = pytest.mark.xdist_group("modules")

HELPER = """
import multiprocessing
def double(number): return 2 * number
def in_child():
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.apply_async(double, [21]).get(60)
"""
FILES = {
    "work/helper.py": HELPER,
    "bin/beside.py": "",
    "work/chores/text.py": "",
    "work/data/table.csv": "",
    "installed/space/part.py": "",
    "work/space.py": "1 / 0",
    "work/colorsys.py": "1 / 0",
    "work/winreg.py": "1 / 0",
    "work/exposed.py": "1 / 0",
}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("modules")
    for name, text in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.fixture(scope="module")
def server(root):
    variables = machine(root, sys.executable) | {"PYTHONPATH": str(root / "installed")}
    with Server(deploy(root / "bin"), root / "work", variables) as made:
        yield made


def test_modules_are_found_also_by_child_processes(server):
    assert server.ask("python exec('import beside, chores.text')") == "ok None"
    assert server.ask("python __import__('helper').in_child()") == "ok 42"


def test_nothing_is_hidden_and_no_optional_import_is_misled(server):
    assert server.ask("python exec('import colorsys, space.part')") == "ok None"
    assert "hides the one in" in server.ask("python __import__('space.other')")
    for name in ("data", "winreg"):
        assert f"No module named '{name}'" in server.ask(f"python __import__('{name}')")


@pytest.mark.parametrize(("name", "mode"), [("work/exposed.py", 0o666), ("work", 0o1777), (".", 0o777)])
def test_what_others_can_write_is_named_and_not_imported(server, root, name, mode):
    path = root / name
    before = path.stat().st_mode
    path.chmod(mode)
    try:
        assert f"because {path} belongs to another user or" in server.ask("python __import__('exposed')")
    finally:
        path.chmod(before)
