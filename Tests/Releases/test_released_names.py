"""The names that releases gave to modules lead to today's modules, and pickles keep using them."""

from __future__ import annotations

import importlib
import inspect
import pickle
import pickletools
import subprocess
import sys
from pathlib import Path

import cloudpickle
import pytest

from isthmus_bridge.base.released_names import MOVED


def python(code: str) -> str:
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.strip()


@pytest.mark.parametrize("first", ["released", "today"])
def test_both_names_give_one_module(first: str) -> None:
    code = f"""
import sys
from importlib import import_module
from unittest.mock import MagicMock
from isthmus_bridge.base.released_names import MOVED
sys.modules["_isthmus"] = MagicMock()
for released, today in MOVED.items():
    module = import_module({first})
    assert import_module(released) is import_module(today) is module, released
    assert module.__name__ == module.__spec__.name == today, released
ours = {{id(one): one.__file__ for name, one in sys.modules.items()
        if name.startswith("isthmus") and getattr(one, "__file__", None)}}
print(len(ours) - len(set(ours.values())))
"""
    assert python(code) == "0"


@pytest.mark.parametrize("release", ["504d8a58", "d2b41e2a"])
def test_what_a_release_could_pickle_is_pickled_under_a_name_that_it_has(release: str) -> None:
    surfaces = Path(__file__).with_name("surfaces")
    lines = (surfaces / f"{release}.txt").read_text().splitlines()
    known = {line.split()[1].partition("(")[0] for line in lines if line.startswith(("pickle ", "python "))}
    checked = 0
    for entry in sorted(known):
        module, _, name = entry.partition(":")
        if module not in MOVED or not name or module.endswith("celery_task"):
            continue
        value = importlib.import_module(module)
        for part in name.split("."):
            value = getattr(value, part)
        if (inspect.isclass(value) or inspect.isfunction(value)) and not entry.endswith(".command:main"):
            assert f"{value.__module__}:{value.__qualname__}" in known, entry
            # A pickle by value would have the code.
            assert len(cloudpickle.dumps(value)) < 200, entry
            assert pickle.loads(pickle.dumps(value)) is value
            checked += 1
    assert checked > 100


def test_a_pickle_has_the_released_name_though_nothing_has_imported_that() -> None:
    code = "import cloudpickle, isthmus_bridge.tasks.calls as c; print(cloudpickle.dumps(c.put).hex())"
    words = [word for _, word, _ in pickletools.genops(bytes.fromhex(python(code))) if type(word) is str]
    assert words == ["isthmus_bridge.calls", "put"]


def test_the_source_of_a_renamed_class_is_found() -> None:
    from isthmus import Batch

    assert Batch.__module__ == "isthmus._batches"
    assert "class Batch" in inspect.getsource(Batch)


def test_the_finder_invents_no_module() -> None:
    with pytest.raises(ModuleNotFoundError, match=r"isthmus_bridge\.tied\.nothing"):
        importlib.import_module("isthmus_bridge.tied.nothing")
