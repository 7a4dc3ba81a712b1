"""Settings of Ray: each works, or fails at once with its cause."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from backend_engines import SECONDS, free_port
from kit.cluster import ROOT, children_of

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.loading import load
from isthmus_bridge.engines.ray import local as ray_local

if TYPE_CHECKING:
    from backend_engines import Engine

    from isthmus.client import TaskView


def run(*command, folder=None, **environment) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        cwd=folder,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=4 * SECONDS,
    )


def test_a_ray_without_tokens_is_not_started(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ray.__version__", "2.51.1")
    with pytest.raises(BackendError, match=r"needs ray 2\.52 or later, but .* has ray 2\.51\.1"):
        load("ray?slots=1")
    with pytest.raises(RuntimeError, match="has no tokens"):
        ray_local.check_release("2.51.1")
    for release in ("2.52.0", "2.100.1", "3.0.0.dev0"):
        ray_local.check_release(release)


@pytest.mark.parametrize("mode", ["disabled", ""])
def test_a_mode_for_other_clusters_does_not_open_ours(mode: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAY_AUTH_MODE", mode)
    monkeypatch.setenv("RAY_AUTH_TOKEN", "")
    ray_local.require_token()
    assert os.environ["RAY_AUTH_MODE"] == "token"
    assert os.environ["RAY_AUTH_TOKEN"]


@pytest.mark.parametrize(
    ("environment", "words"),
    [
        ({"env_vars": {"SEED": 1}}, "SEED"),
        ({"env_var": {}}, "has no env_var"),
        ({"working_dir": "/no/such/folder"}, "/no/such/folder"),
        ({"py_modules": ["/no/such/module"]}, "/no/such/module"),
        ({"py_modules": 1}, "py_modules is a list"),
        (["pip"], "a JSON object, not list"),
    ],
)
def test_a_wrong_runtime_env_is_refused_before_ray_starts(environment, words: str, tmp_path: Path) -> None:
    (tmp_path / "env.json").write_text(json.dumps(environment))
    with pytest.raises(BackendError, match=re.escape(words)):
        load(f"ray?slots=1&runtime_env={tmp_path}/env.json")


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("ray?cpus=-1", "at least 0"),
        ("ray?gpus=nan", "finite"),
        ("ray?resources=CPU:1", "num_cpus"),
        ("ray://127.0.0.1:100001", "HOST:PORT"),
    ],
)
def test_wrong_amounts_are_refused_before_ray_starts(address: str, words: str) -> None:
    with pytest.raises(BackendError, match=words):
        load(address)


@pytest.mark.engines("ray")
def test_a_wrong_port_or_token_is_named(client: TaskView, engine: Engine) -> None:
    def error(address: str, **environment: str) -> str:
        command = ("-m", "isthmus.backend_worker", address, "--scheduler", engine.cluster.address)
        done = run(sys.executable, *command, **environment)
        assert done.returncode == 1
        return done.stderr

    assert "not the port of Ray's client server" in error(f"ray://127.0.0.1:{engine.own_port}")
    assert "the cluster's RAY_AUTH_TOKEN" in error(engine.address, RAY_AUTH_MODE="disabled")


@pytest.mark.engines("ray")
def test_no_unused_process_delays_the_start(client: TaskView, engine: Engine) -> None:
    (head,) = children_of(engine.processes["head"].pid)
    commands = "\n".join(Path(f"/proc/{pid}/cmdline").read_text() for pid in children_of(head))
    assert "gcs_server" in commands
    # That is the autoscaler. Drivers need log_monitor.py for the output of their tasks.
    assert "/monitor.py" not in commands


@pytest.mark.engines("ray")
def test_an_object_reference_is_no_result(client: TaskView) -> None:
    def put(wrap):
        import ray

        return wrap(ray.put(5))

    for wrap in (lambda one: [one], lambda one: {"key": lambda: one}):
        assert "only valid inside Ray" in str(client.submit(put, wrap).exception(SECONDS))
    assert client.submit(put, lambda one: repr(type(one))).result(SECONDS).endswith("ObjectRef'>")


NO_AUTO_INIT = """
import sys
from isthmus_bridge.backends.loading import load

load(sys.argv[1]).close()
import ray

ray.init = lambda *_, **__: print("started")
try:
    ray.get([])
except Exception as error:
    print(error)
"""


def test_no_cluster_is_started_while_ray_is_away() -> None:
    done = run(sys.executable, "-c", NO_AUTO_INIT, f"ray://127.0.0.1:{free_port()}")
    assert done.stdout.startswith("System error: Ray has not been started"), done


PROJECT = """
import os, isthmus
from kit.cluster import eventually

def look():
    import helpers, ray

    fields = sorted(ray.get_runtime_context().runtime_env.keys() & {"py_executable", "working_dir"})
    return open("data.txt").read(), helpers.ANSWER, os.environ["SEED"], os.path.exists("big.bin"), fields

with isthmus.Client(slots=1, backends=["ray?slots=1&runtime_env=env.json"]) as client:
    ray = client.options(backend="ray")

    def runs_there():
        future = ray.submit(abs, -1)
        return future.result() and future.outcome.backend == "ray"

    # On a busy machine, Ray may need longer to start than a task waits for it.
    eventually(runs_there, "Ray has joined", 200)
    print(ray.submit(look).result())
"""


@pytest.mark.starts_ray
@pytest.mark.long
def test_local_files_are_uploaded_below_uv_run_with_a_long_tmpdir(tmp_path: Path) -> None:
    environment = {
        "working_dir": "app",
        "py_modules": ["lib/helpers"],
        "excludes": ["*.bin"],
        "env_vars": {"SEED": "1"},
    }
    files = {
        "env.json": json.dumps(environment),
        "app/data.txt": "uploaded",
        "app/big.bin": "",
        "lib/helpers/__init__.py": "ANSWER = 42",
        "main.py": PROJECT,
        # Ray looks for an ancestor with this command line.
        "run": f'"{sys.executable}" "$1"; exit $?',
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    shutil.copy("/bin/sh", tmp_path / "uv")
    long = tmp_path / ("long" * 25)
    long.mkdir()
    variables = {"TMPDIR": str(long), "PYTHONPATH": f"{ROOT}/Tests"}
    done = run(tmp_path / "uv", "run", "main.py", folder=tmp_path, **variables)
    assert done.stdout == "('uploaded', 42, '1', False, ['working_dir'])\n", done.stderr
