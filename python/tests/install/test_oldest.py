"""The table of oldest versions agrees with all that repeats it, and older libraries are refused."""

from __future__ import annotations

import re
import runpy
from importlib import import_module

import pytest
from client_support import ROOT

import isthmus
from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.loading import load
from isthmus_bridge.base import oldest


def test_the_table_has_what_the_package_declares() -> None:
    text = (ROOT / "pyproject.toml").read_text().partition("[project]")[2].partition("\n[")[0]
    declared = set(re.findall(r'"([\w-]+)(?:\[\w+\])?>=([\d.]+)"', text))
    assert ("ray", oldest.OLDEST["ray"]) in declared
    # The table has more: PyTorch and XGBoost have no extra, because users choose among their builds.
    assert declared - set(oldest.OLDEST.items()) == set()


def test_each_library_is_in_the_manual_and_in_the_long_tests() -> None:
    section = (ROOT / "docs/install.md").read_text().split("## Extras")[1].split("\n## ")[0]
    assert set(re.findall(r"`([\w-]+)` (\d[\d.]*)", section)) == set(oldest.OLDEST.items())
    integrations = runpy.run_path(str(ROOT / "dev/oldest.py"))["INTEGRATIONS"].values()
    assert {name for one in integrations for name in one.libraries.split()} == set(oldest.OLDEST)
    paths = [word for one in integrations for word in one.tests.split() if "/" in word]
    assert [path for path in paths if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("version", ["1.5", "1.5.0+cpu", "1.5.dev0", "1.10.0rc1", "0+unknown"])
def test_these_are_new_enough(version: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("joblib.__version__", version)
    oldest.require("joblib")


@pytest.mark.parametrize(
    ("library", "use"),
    [
        ("optuna", lambda _: isthmus.ml.optimize(None, id)),
        ("joblib", lambda _: isthmus.ml.joblib().__enter__()),
        ("joblib", lambda _: import_module("joblib").parallel_config("isthmus")),
        ("dask", lambda client: client.compute(import_module("dask").delayed(abs)(1))),
        ("distributed", lambda _: load("dask?slots=0")),
        ("celery", lambda _: load("celery://no_such_module:app")),
        ("tqdm", lambda _: isthmus.progress([])),
        ("pyarrow", lambda _: isthmus.graph.read),
        ("pillow", lambda _: isthmus.viz.points),
        ("cloudpickle", lambda client: isthmus.Client(client.address)),
    ],
)
def test_an_older_one_is_refused_by_name(library, use, cluster, monkeypatch) -> None:
    monkeypatch.setitem(oldest.OLDEST, library, "9999")
    words = rf"needs {library} 9999 or later, but .* has {library} \d.*: pip install '{library}>=9999'"
    with pytest.raises((ImportError, BackendError), match=words):
        use(cluster)
