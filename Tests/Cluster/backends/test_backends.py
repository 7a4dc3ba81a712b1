"""`isthmus backends`: its output for given metrics, and for a real cluster with another engine."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest
from kit.cluster import BINARY, Cluster, children_of, eventually
from kit.control_stubs import Generated

from isthmus_bridge import PROTOCOL_VERSION

Verb = Callable[..., str]
NAMES = ("workers", "slots", "running", "state", "tasks_total", "failures_total", "overhead_seconds")


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Generated:
    return Generated(tmp_path_factory.mktemp("generated"))


@pytest.fixture
def backends(api: Generated) -> Iterator[tuple[dict[str, tuple[float, ...]], Verb]]:
    """The metrics of each backend, which a test fills in, and a function that runs the command."""
    metrics: dict[str, tuple[float, ...]] = {}

    class Scheduler(api.stubs.ControlServicer):
        def Status(self, _: Any, context: Any) -> Any:  # noqa: N802 - the name is given by the API
            context.send_initial_metadata([("isthmus-protocol", str(PROTOCOL_VERSION))])
            answer = api.messages.StatusResponse()
            for backend, values in metrics.items():
                for name, value in zip(NAMES, values, strict=True):
                    labels = {"backend": backend}
                    answer.metrics.add(name=f"isthmus_backend_{name}", labels=labels, value=value)
            return answer

    folder = Path(tempfile.mkdtemp(prefix="isthmus-test-"))
    server = grpc.server(ThreadPoolExecutor(1))
    api.stubs.add_ControlServicer_to_server(Scheduler(), server)
    server.add_insecure_port(f"unix://{folder}/control.sock")
    server.start()

    def verb(*arguments: str) -> str:
        command = [str(BINARY), "backends", "--control", f"{folder}/control.sock", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout

    yield metrics, verb
    server.stop(None).wait()
    shutil.rmtree(folder)


def test_backends_are_listed(backends: tuple[dict[str, tuple[float, ...]], Verb]) -> None:
    metrics, verb = backends
    metrics["dask"] = (1, 8, 8, 0, 1990, 0, 0.004)
    metrics["ray"] = (1, 32, 0, 2, 10, 5, 0.009)
    metrics["celery"] = (0, 0, 0, 0, 0, 1, 0)
    metrics["futures"] = (1, 2, 1, 1, 0, 3, 0)
    metrics["native"] = (2, 16, 9, 0, 8000, 0, 0.00035)
    assert verb().splitlines() == [
        "BACKEND  STATE       WORKERS  SLOTS  RUNNING  TASKS  SHARE  FAILURES  OVERHEAD",
        "native   ready             2     16        9   8000    80%         0    350 µs",
        "celery   away              0      0        0      0     0%         1         -",
        "dask     ready             1      8        8   1990    20%         0      4 ms",
        "futures  recovering        1      2        1      0     0%         3         -",
        "ray      paused            1     32        0     10    <1%         5      9 ms",
    ]
    listed = json.loads(verb("--json"))["backends"]
    assert [backend["name"] for backend in listed] == ["native", "celery", "dask", "futures", "ray"]
    assert listed[0] == {
        "name": "native",
        "state": "ready",
        "workers": 2,
        "slots": 16,
        "running": 9,
        "tasks": 8000,
        "share": 0.8,
        "failures": 0,
        "overhead_us": 350,
    }
    assert listed[1]["overhead_us"] is None


def test_without_other_engines_it_says_how_to_add_one(
    backends: tuple[dict[str, tuple[float, ...]], Verb],
) -> None:
    metrics, verb = backends
    metrics["native"] = (1, 2, 0, 0, 5, 0, 0)
    assert "no other engine has joined" in verb()
    assert "isthmus worker --connect ADDRESS --backend" in verb()
    assert [backend["name"] for backend in json.loads(verb("--json"))["backends"]] == ["native"]


def test_a_cluster_reports_its_backends(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    engine = ("--backend", "futures?slots=2", "--python", sys.executable, "--label", "size=large")
    cluster.environment["ISTHMUS_REDIS_PASSWORD"] = "sesame"
    cluster.start("engine", "worker", "--connect", cluster.address, *engine)
    eventually(lambda: len(cluster.nodes()) == 2, "the engine joins")
    (backend,) = children_of(cluster.processes["engine"].pid)
    assert b"sesame" not in Path(f"/proc/{backend}/environ").read_bytes()
    client = cluster.client()
    for name in ("native", "futures", "futures"):
        future = client.options(backend=name).submit(os.getpid)
        future.result(60)
        assert future.outcome is not None
        assert future.outcome.backend == name

    def tasks() -> dict[str, int]:
        return {backend["name"]: backend["tasks"] for backend in cluster.listing("backends")["backends"]}

    eventually(lambda: tasks() == {"native": 1, "futures": 2}, "the metrics are up to date")
    listed = cluster.listing("backends")["backends"]
    assert [(backend["workers"], backend["slots"]) for backend in listed] == [(1, 1), (1, 2)]
    assert client.options(affinity={"size": "large"}).submit(abs, -1).result(60) == 1
    assert "did you mean gpu?" in str(client.options(resources={"GPU": 1}).submit(abs, -1).exception(60))
    cluster.expected_dead.add("engine")
    cluster.verb("drain", next(node["id"] for node in cluster.nodes() if node["slots"] == 2))
    assert cluster.processes["engine"].wait(60) == 0


def test_a_backend_that_takes_long_to_send_a_large_call_keeps_its_lease(cluster: Cluster) -> None:
    program = f"""if True:
        import time
        from isthmus.backend_worker import main
        from isthmus_bridge.backends.futures import FuturesBackend
        send = FuturesBackend.send
        FuturesBackend.send = lambda *arguments: (time.sleep(4), send(*arguments))
        main(["futures?slots=1", "--scheduler", {cluster.address!r}])
        """
    cluster.scheduler("--worker-lease", "3")
    cluster.start("engine", "-c", program, binary=Path(sys.executable))
    eventually(cluster.nodes, "the engine joins")
    once = cluster.client().options(backend="futures", idempotent=False)
    assert once.submit(len, bytes(8 << 20)).result(60) == 8 << 20


def test_the_error_of_a_task_says_why_its_engine_is_unavailable(cluster: Cluster) -> None:
    cluster.scheduler("--unservable-grace", "0")
    cluster.worker()
    engine = ("--backend", "ray://127.0.0.1:1", "--python", sys.executable)
    cluster.start("engine", "worker", "--connect", cluster.address, *engine)
    eventually(lambda: "is unavailable" in cluster.log("scheduler"), "the backend has reported it")
    error = cluster.client().options(backend="ray").submit(abs, -1).exception(60)
    assert "Ray at 127.0.0.1:1 cannot be reached" in str(error)


def test_with_only_engines_a_refusal_names_the_cause_and_the_cure(cluster: Cluster) -> None:
    cluster.scheduler("--unservable-grace", "0")
    engine = ("--backend", "futures?slots=1", "--python", sys.executable)
    cluster.start("engine", "worker", "--connect", cluster.address, *engine)
    eventually(cluster.nodes, "the engine joins")
    client = cluster.client()
    stream = client.stream(lambda: (yield 1))
    for future, cause in [
        (client.actor(list).copy(), "actors, gangs and tasks with a concurrency need a worker of Isthmus"),
        (stream.future, "streams"),
        (client.options(resources={"gpu": 1}).submit(abs, 1), "without the option backend"),
    ]:
        words = str(future.exception(60))
        assert cause in words
        assert "only engines are connected (futures)" in words
        assert 'Client(on="ray://' in words
