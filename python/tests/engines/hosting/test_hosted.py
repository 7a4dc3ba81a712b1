"""Workers that a real Ray and a real Dask host."""

from __future__ import annotations

import contextlib
import os
import secrets
import signal
import socket
import subprocess
import sys
import venv
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import backend_engines as engines
import pytest
from hosted_features import FEATURES
from kit.cluster import IMPORT_PATH, RELEASE, ROOT, children_of, descendants_of, eventually, temporary_cluster
from kit.ports import free_port
from kit.scaling import scaling
from leaks import assert_hidden, command_lines
from provider_suite import *  # noqa: F403
from scaling_tasks import Gate

from isthmus import Client, ClusterError, TaskLost, TaskRefused, get_client, task
from isthmus._engines.hosting import node


class Host(engines.Engine):
    """One machine with four cpus and two gpus."""

    def run(self, name, *command, **environment):
        # Of two equal options, the later one counts.
        more = {
            "head": ["--num-cpus=4", "--num-gpus=2", "--memory=4000000000"],
            "worker": ["--nworkers=1", "--nthreads=4", "--resources=GPU=2", "--memory-limit=4GB"],
        }
        super().run(name, *command, *more.get(name, ()), **environment | {"PYTHONPATH": IMPORT_PATH})

    def workers(self):
        return running(descendants_of(self.processes[self.worker].pid), b"/isthmus\0worker\0")


def running(processes, words):
    found = []
    for process in processes:
        with contextlib.suppress(OSError):
            if words in Path(f"/proc/{process}/cmdline").read_bytes():
                found.append(process)
    return found


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(engines.Dask, marks=pytest.mark.xdist_group("hosted"), id="dask"),
        pytest.param(engines.Ray, marks=pytest.mark.starts_ray, id="ray"),
    ],
)
def host(request, tmp_path_factory):
    with type("Both", (Host, request.param), {})(tmp_path_factory.mktemp("host"), None) as made:
        made.start()
        eventually(lambda: listens(made.port), "the engine listens", 120)
        if made.name == "dask":
            eventually(lambda: "Registered to" in (made.folder / "worker.log").read_text(), "it has a worker")
        yield made


@pytest.fixture
def cluster():
    with temporary_cluster() as made:
        yield made


@pytest.fixture
def scaled(host, cluster):
    with scaling(cluster) as made:
        made.provider = {"provider": host.name, "address": host.address, "engine_python": sys.executable}
        yield made


@pytest.mark.long_cases("ray")
def test_every_feature_runs(host, tmp_path, subtests):
    swift = RELEASE / "TestFunctions"
    with Client(on=f"{host.address}?cooldown=5m", autoscale=(0, 2), slots=2, swift=swift) as client:
        assert not list(Path(client.control).parent.rglob("*.key"))
        for name, use in FEATURES.items():
            with subtests.test(name):
                use(client, tmp_path)
        for options in ({"backend": host.name, "fallback": False}, {"kind": "ml"}):
            assert client.options(**options).gang(lambda _: os.getppid(), size=1)[0] in host.workers()
        assert client.options(backend=host.name).submit(task(backend="celery")(abs), -1).result() == 1
        # Half of the machine.
        assert client.options(resources={"memory": 2 * 10**9}).submit(abs, -1).result() == 1
        with pytest.raises(TaskRefused, match="memory"):
            client.options(resources={"memory": 3 * 10**9}).submit(abs, -1).result()
    eventually(lambda: not host.workers(), "no node is left")


@pytest.mark.parametrize("name", ["gang", "joblib_calls", "optuna_search", "batch_inference"])
def test_machine_learning_starts_from_no_node(name, tmp_path):
    # This depends on the autoscaler and not on its provider, and local nodes are the quickest.
    with Client(autoscale=(0, 4)) as client:
        FEATURES[name](client, tmp_path)


def test_a_gang_beyond_the_maximum_is_refused():
    with Client(autoscale=(0, 1)) as client, pytest.raises(TaskRefused, match="can never start"):
        client.gang(abs, size=2)


@pytest.mark.long
def test_a_pool_beside_other_workers_has_gpus_and_survives_a_killed_node(host, scaled, cluster):
    scaled.start({"connect": None, "resources": {"gpu": 1}, "max": 3})
    native = cluster.worker()
    client, gate = cluster.client(), Gate(cluster.directory / "gate")
    with_gpu = client.options(resources={"gpu": 1})
    devices = with_gpu.gang(lambda _: os.environ["CUDA_VISIBLE_DEVICES"], size=2)
    assert sorted(devices) == ["0", "1"]

    kind = {"ray": "ml", "dask": "dataframe"}[host.name]
    for view in (client.options(kind=kind), client.options(backend=host.name)):
        assert view.gang(lambda _: os.getppid(), size=1) != [native.pid]
        assert list(view.stream(lambda: (yield os.getppid()))) != [native.pid]
        with view.actor(lambda: [os.getppid()]) as actor:
            assert actor.pop().result() in host.workers()
    repeated = client.options(kind=kind).submit(gate, 1)
    eventually(lambda: gate.entered == 1, "the first runs")
    once = client.options(backend=host.name, idempotent=False).submit(gate, 2)
    eventually(lambda: gate.entered == 2, "both run")
    assert client.submit(os.getppid).result() == native.pid
    workers = host.workers()
    everything = descendants_of(host.processes[host.worker].pid)
    for holder in [one for one in everything if set(children_of(one)) & set(workers)]:
        os.kill(holder, signal.SIGKILL)
    eventually(lambda: not running(workers, b"worker"), "the workers end with their nodes")
    gate.open()
    assert isinstance(once.exception(120), TaskLost)
    assert (repeated.result(120), gate.entered) == (b"v", 3)
    eventually(lambda: not host.workers() and not scaled.states(), "idle nodes are given back", 120)


@pytest.mark.long
def test_a_driver_gets_the_cpus_of_nodes_that_wait_for_it(host):
    engine = host.name

    def on_ray():
        import ray

        ray.init()
        return ray.get(ray.util.placement_group([{"CPU": 4}]).ready()).bundle_count

    def on_dask():
        import distributed

        return distributed.Client().submit(abs, -1).result()

    def wait_for_driver():
        return get_client().options(drives=engine).submit(on_ray if engine == "ray" else on_dask).result()

    key = secrets.token_hex(16)
    with (
        command_lines() as lines,
        Client(on=host.address, autoscale=(2, 2), slots=2, env={"API_KEY": key}) as client,
        client.actor(list) as actor,
    ):
        actor.append(1).result(120)
        eventually(lambda: len(host.workers()) == 2, "the nodes hold all cpus")
        workers = set(host.workers())
        assert client.submit(wait_for_driver).result(120) == 1
        assert (actor.pop().result(), set(host.workers())) == (1, workers)
        assert client.submit(os.getenv, "API_KEY").result(120) == key
    assert_hidden(key, lines, host)


@pytest.mark.long
def test_remote_works_in_a_task_on_ray_and_names_the_option_elsewhere(host):
    import ray

    @ray.remote
    def outer():
        return ray.get(ray.remote(num_cpus=4)(lambda: 7).remote())

    with Client(on=host.address, autoscale=(1, 1), slots=4) as client:
        future = client.submit(outer)
        if host.name == "ray":
            assert future.result(120) == 7
        else:
            assert 'drives="ray"' in str(future.exception(120))


@pytest.mark.long
def test_nodes_lend_only_cpus_and_take_them_back(host):
    program = Path(__file__).with_name("hosted_lending.py")
    environment = os.environ | {"PYTHONPATH": f"{ROOT}:{ROOT}/Tests"}
    subprocess.run([sys.executable, program, host.address], env=environment, check=True)


PROGRAM = """
import sys, time, isthmus
client = isthmus.Client(on=sys.argv[1], autoscale=(0, 2), slots=4)
futures = [client.submit(abs, -1)] + [client.submit(time.sleep, 600) for _ in range(8)]
print(futures[0].result(), flush=True)
print(type(futures[1].exception()).__name__, flush=True)
"""


@pytest.mark.parametrize("victim", ["client", "scheduler"])
def test_no_node_is_left_after_a_kill(host, victim):
    # One node takes the whole machine, which shows that the earlier ones have given all back. One waits.
    command = [sys.executable, "-c", PROGRAM, host.address]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as program:
        try:
            assert program.stdout.readline() == "1\n"
            own = descendants_of(program.pid)
            os.kill(program.pid if victim == "client" else children_of(program.pid)[0], signal.SIGKILL)
            assert program.stdout.read() == ("" if victim == "client" else "ClusterError\n")
        finally:
            program.kill()
    eventually(lambda: not running(own, b"isthmus") and not host.workers(), "nothing is left")


def test_a_missing_wheel_is_named(host, tmp_path):
    venv.create(tmp_path, symlinks=True)
    with pytest.raises(ClusterError, match=r"No module named 'isthmus'.*install the wheel"):
        Client(on=f"{host.address}?python={tmp_path}/bin/python")


def test_a_node_that_fits_no_machine_is_reported(host, caplog):
    with Client(on=f"{host.address}?gpus=3"):
        eventually(lambda: "has no machine with CPU=1, GPU=3" in caplog.text, "the client warns")


def test_a_node_ends_when_its_scheduler_stays_away(cluster):
    keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    texts = {role: (keys / f"{role}.key").read_text() for role in ("worker", "client")}
    order = node.Order(["worker", "--slots", "1"], address, texts, patience=1)
    with ThreadPoolExecutor() as threads:
        ended = threads.submit(node.serve, order, 0, {}, lambda: True)
        try:
            worker = cluster.client().submit(os.getppid).result(60)
        finally:
            cluster.kill("scheduler")
        assert "no route back" in ended.result()
    assert not running([worker], b"worker")


def test_a_missing_route_is_named(host):
    place = f"127.0.0.1:{free_port()}"
    with pytest.raises(ClusterError, match=f"no route back to the scheduler at tcp://{place}"):
        Client(on=f"{host.address}?listen=127.0.0.1:0&connect={place}")


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("ray://{}", "nothing answers there"),
        ("dask://tcp://{}", "nothing answers there"),
        ("ray://127.0.0.1", "ray://HOST:10001"),
        ("ray://{}?gpu=1", "the options are gpus"),
        ("ray://{}?gpus=0.5", "whole gpus"),
        ("ray://{}?gpus=1&resources=gpu:2", "one amount"),
        ("ray://{0}?connect={0}", "listen=HOST:PORT"),
        ("celery://shop:app", "name a running cluster"),
    ],
)
def test_a_wrong_address_is_explained(address, words):
    with pytest.raises((ClusterError, ValueError), match=words):
        Client(on=address.format(f"127.0.0.1:{free_port()}"))


def test_a_client_without_slots_uses_engines_and_workers_that_join(cluster):
    with Client(slots=0, backends=["futures?slots=1"]) as client:
        future = client.submit(abs, -1)
        assert (future.result(), future.outcome.backend) == (1, "futures")
    with Client(slots=0) as client:
        future = client.submit(os.getppid)
        worker = cluster.start("late", "worker", "--connect", client.address, "--python", sys.executable)
        assert future.result() == worker.pid
        cluster.kill("late")
