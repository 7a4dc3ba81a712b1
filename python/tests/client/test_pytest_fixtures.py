"""The fixtures that users' tests get, in a run of pytest of their own."""

import os
import subprocess
import sys
from pathlib import Path

import isthmus_pytest

ROOT = Path(__file__).resolve().parents[3]

CONFTEST = """
import pytest

class Model:
    def predict(self, x):
        return x + 1

@pytest.fixture(scope="session")
def isthmus_settings():
    return {"slots": 1, "env": {"SHOP": "test"}}

@pytest.fixture(scope="session")
def models(isthmus_shared_client):
    return isthmus_shared_client.actor_pool(Model, size=1)
"""
TESTS = """
import os, sys, time

addresses = set()

def double(x):
    return 2 * x

def test_nothing_is_loaded_before_it_is_used():
    assert "isthmus" not in sys.modules

def test_leaves_a_task_in_the_only_slot(isthmus_client, models):
    assert models.submit("predict", 1).result() == 2
    addresses.add(isthmus_client.address)
    isthmus_client.submit(time.sleep, 3600)

def test_shares_the_cluster(isthmus_client, models):
    assert addresses == {isthmus_client.address}
    assert isthmus_client.submit(double, 21).result() == 42
    assert isthmus_client.submit(os.getenv, "SHOP").result() == "test"
    assert models.submit("predict", 2).result() == 3
"""


def test_tests_share_a_cluster_that_starts_on_first_use(tmp_path):
    assert f'pytest11.isthmus = "{isthmus_pytest.__name__}"' in (ROOT / "pyproject.toml").read_text()
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_shop.py").write_text(TESTS)
    # An editable install may be older than the entry point.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "isthmus_pytest"]
    variables = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
    assert "3 passed" in done.stdout, done.stdout + done.stderr
    assert done.returncode == 0
