"""A client with packages may use an engine whose workers have those versions."""

import json
import re
from importlib.metadata import version

import pytest
from backend_engines import FOREIGN, SECONDS

import isthmus
from isthmus_bridge.backends.requirements import check

PYTEST, PLUGGY = version("pytest"), version("pluggy")
PROJECT = '[project]\nname = "shop"\nversion = "1"\ndependencies = ["pytest>=1", "isthmus==99", "absent"]\n'
LOCK = f"""
[[package]]
name = "pytest"
version = "{PYTEST}"
dependencies = [{{ name = "pluggy" }}]
[[package]]
name = "pluggy"
version = "0.1"
resolution-markers = ["python_full_version < '3'"]
[[package]]
name = "pluggy"
version = "VERSION"
resolution-markers = ["python_full_version >= '3'"]
[[package]]
name = "numpy"
version = "0.1"
"""


def request(**fields):
    return json.dumps({"version": 2, "packages": [], "folder": "/shop", **fields})


def listed(text):
    return request(lines=["-r /shop/requirements.txt"], files={"requirements.txt": text})


def project(text=PROJECT, locked=PLUGGY):
    return request(
        is_project=True, files={"pyproject.toml": text, "uv.lock": LOCK.replace("VERSION", locked)}
    )


@pytest.mark.parametrize(
    ("asked", "culprit"),
    [
        (request(packages=["PyTest[x]>=1", "absent==1", "pluggy==0.1; os_name == 'nt'"]), None),
        (request(packages=["pytest<1"]), "pytest<1"),
        (listed(f"# Pins\n-i https://index.invalid\npytest=={PYTEST} \\\n --hash=sha256:00"), None),
        (listed("pytest\n-r requirements.txt"), None),
        (listed("pluggy==0.1  # old"), "pluggy==0.1"),
        (listed("pytest @ https://files.invalid/pytest.zip"), "files.invalid"),
        (listed("-r missing.txt"), "missing.txt"),
        (request(lines=["--group dev"]), "--group"),
        (project(), None),
        (project(locked="0.2"), "pluggy==0.2"),
        (project(PROJECT + '[tool.uv.sources]\npytest = { path = "../pytest" }'), "tool.uv.sources"),
        (project('[project]\nname = "shop"\ndynamic = ["dependencies"]'), "dynamic"),
    ],
)  # fmt: skip
def test_only_the_versions_that_were_asked_for_pass(asked, culprit):
    if culprit is None:
        assert check(asked) is None
    else:
        with pytest.raises(RuntimeError, match=re.escape(culprit)):
            check(asked)


@pytest.mark.engines(*FOREIGN)
def test_a_project_runs_on_an_engine_that_has_its_versions(client, cluster, engine, tmp_path):
    def run(requirement):
        (tmp_path / "pyproject.toml").write_text(PROJECT.replace("pytest>=1", requirement))
        with isthmus.Client(cluster.address, project=tmp_path) as other:
            return (
                other.options(backend=engine.name, fallback=False).submit(version, "pytest").result(SECONDS)
            )

    assert run(f"pytest=={PYTEST}") == PYTEST
    with pytest.raises(Exception, match="ask for pytest<1, but the engine's worker has"):
        run("pytest<1")


@pytest.mark.engines(*FOREIGN)
def test_a_missing_package_has_to_be_installed_on_the_engine(client, engine, tmp_path, monkeypatch):
    (tmp_path / "only_here.py").write_text("def price(): return 1")
    monkeypatch.syspath_prepend(tmp_path)
    future = client.options(backend=engine.name, fallback=False).submit(__import__("only_here").price)
    with pytest.raises(ModuleNotFoundError, match="An engine does not get the client's packages"):
        future.result(SECONDS)
