"""Loading backends by their addresses, and the errors if this fails."""

from __future__ import annotations

import contextlib
import json
import os
import pickle
import re
import subprocess
import sys
import zlib
from pathlib import Path
from typing import TYPE_CHECKING, Any

import backend_engines as engines
import pytest
from kit.cluster import children_of, eventually

from isthmus_bridge.backends import boot, carrying
from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.loading import load
from isthmus_bridge.engines.dask import backend as dask

if TYPE_CHECKING:
    from collections.abc import Callable

DOCS = Path(__file__).resolve().parents[3] / "docs" / "internals" / "backends.md"


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("", "not the address"),
        ("spark://host", "not a known backend"),
        ("dask://host", "HOST:PORT"),
        ("dask?slot=2", "no option 'slot'; it knows slots"),
        ("dask?slots=none", "not a number"),
        ("ray:auto?cpus=many", "'many' in cpus is not a number"),
        ("ray://host:port", "HOST:PORT"),
        ("celery", "celery://module:app"),
        ("celery://no_such_module:app", "No module named 'no_such_module'"),
    ],
)
def test_errors_for_invalid_addresses(address: str, words: str) -> None:
    with pytest.raises(BackendError, match=re.escape(words)) as caught:
        load(address)
    assert address in str(caught.value)


BEFORE_RAY = """
import os, sys
from isthmus_bridge.backends.loading import load

class Finder:
    def find_spec(self, name, *_):
        if name == "ray":
            print(os.environ.get("RAY_AUTH_MODE"))
            raise ImportError("no ray")

sys.meta_path.insert(0, Finder())
try:
    load("ray?slots=1")
except Exception as error:
    print(error)
"""


def test_a_new_ray_cluster_gets_a_token_before_ray_is_imported() -> None:
    # Ray reads the mode when it is imported. Otherwise this process could not connect to its cluster.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RAY_")}
    done = subprocess.run(
        [sys.executable, "-c", BEFORE_RAY], env=environment, capture_output=True, text=True, check=True
    )
    mode, error = done.stdout.splitlines()
    assert mode == "token"
    assert error == "ray?slots=1: the engine cannot be imported here (no ray): pip install 'isthmus[ray]'"


@pytest.mark.parametrize(("kind", "package"), [("dask", "distributed"), ("celery", "celery")])
def test_the_error_for_a_missing_engine_names_its_extra(
    kind: str, package: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delitem(sys.modules, f"isthmus_bridge.engines.{kind}.backend")
    for name in [name for name in sys.modules if name.partition(".")[0] == package]:
        monkeypatch.setitem(sys.modules, name, None)
    with pytest.raises(BackendError, match=re.escape(f"pip install 'isthmus[{kind}]'")):
        load(kind)


def test_a_ray_that_does_not_start_says_why(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # `ray start` finds this package first.
    (tmp_path / "ray").mkdir()
    (tmp_path / "ray" / "__init__.py").write_text("raise RuntimeError('out of order')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    backend = load("ray?slots=1")
    try:
        eventually(lambda: "RuntimeError: out of order" in backend.health().detail, "the cause is reported")
    finally:
        backend.close()


@pytest.mark.parametrize("kind", ["dask", "ray"])
def test_an_engine_that_cannot_be_reached(kind: str) -> None:
    place = f"127.0.0.1:{engines.free_port()}"
    backend = load(f"{kind}://{place}")
    try:
        eventually(lambda: "cannot be reached" in backend.health().detail, "the backend has tried to connect")
        assert place in backend.health().detail
        assert not backend.health().is_final
        assert backend.capacity() == 0
    finally:
        backend.close()


def processes() -> set[int]:
    """The children of this process, except for the resource tracker of `multiprocessing`.

    Not all descendants, because the engine that other tests share starts processes at any time.
    """
    found = set()
    for pid in children_of(os.getpid()):
        with contextlib.suppress(OSError):
            if b"resource_tracker" not in Path(f"/proc/{pid}/cmdline").read_bytes():
                found.add(pid)
    return found


@pytest.mark.parametrize("kind", ["dask", pytest.param("ray", marks=pytest.mark.starts_ray)])
def test_an_engine_started_by_a_backend_ends_with_it(kind: str) -> None:
    before = processes()
    backend = load(f"{kind}?slots=1")
    try:
        eventually(lambda: backend.health().is_ready, "it has started", 120)
        assert backend.slots() == 1
        assert processes() - before
    finally:
        backend.close()
    eventually(lambda: not processes() - before, "it has ended")


def test_the_guide_shows_the_example() -> None:
    guide = DOCS.read_text()
    quoted = re.findall(r"```\w+\n(.*?)```", guide, re.DOTALL)
    assert quoted
    example = "".join(path.read_text() for path in engines.EXAMPLE.iterdir() if path.is_file())
    for block in quoted:
        assert block in example


def test_workers_with_another_python_version_are_refused() -> None:
    python, digest, package = carrying.carried()
    assert boot.install("3.9", digest, package).endswith("the calls come from Python 3.9")
    ours: Callable[[str], dict[str, Any]] = lambda python: {  # noqa: E731 - in the format of Dask
        "host": {"python": python},
        "packages": {"distributed": dask.distributed.__version__},
    }
    versions = {
        "scheduler": ours(f"{python}.7.final.0"),
        "workers": {"tcp://a:1": ours(f"{python}.1.final.0")},
    }
    dask.DaskBackend.check(versions)
    versions["workers"]["tcp://b:1"] = ours("3.9.1.final.0")
    with pytest.raises(BackendError, match=r"tcp://b:1 runs Python 3\.9, but this is"):
        dask.DaskBackend.check(versions)
    versions["scheduler"]["packages"]["distributed"] = "2020.1.0"
    with pytest.raises(BackendError, match=r"the scheduler has distributed 2020\.1\.0"):
        dask.DaskBackend.check(versions)


def test_workers_with_another_release_are_refused(tmp_path: Path) -> None:
    python, digest, package = carrying.carried()
    (tmp_path / "isthmus_bridge").mkdir()
    (tmp_path / "isthmus_bridge" / "__init__.py").touch()
    program = (
        "import sys, zlib, isthmus_bridge\n"
        f"sys.path.insert(0, {str(Path(boot.__file__).parent)!r})\n"
        "import boot\n"
        f"print(boot.install({python!r}, {digest!r}, b''))"
    )
    told = subprocess.run(
        [sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=True
    )
    assert "another release of isthmus" in told.stdout
    assert json.loads(zlib.decompress(package))["isthmus_bridge.backends.remote"]


def test_the_public_names_can_be_imported_beside_the_carried_code() -> None:
    program = (
        "import pickle, sys\n"
        "text, package = pickle.load(sys.stdin.buffer)\n"
        "exec(text)\n"
        "assert install(*package) == ''\n"
        "from isthmus import *\n"
        "print(sys.modules['isthmus_bridge'].__file__)"
    )
    sent = pickle.dumps((carrying.boot_text(), tuple(carrying.carried())))
    assert subprocess.check_output([sys.executable, "-c", program], input=sent).startswith(b"<isthmus>/")
