"""A task that has not begun fails only if no worker can run it."""

import contextlib
import os
import resource
import signal
import subprocess
import sys

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, children_of, eventually, is_alive

import isthmus

PAUSED = "unable to start executors"


def kill_executors(worker):
    executors = children_of(worker.pid)
    for pid in executors:
        os.kill(pid, signal.SIGKILL)
    eventually(lambda: not any(map(is_alive, executors)), "its executors are gone")


def start_sick_worker(cluster, folder):
    (folder / "Functions").symlink_to(RELEASE / "TestFunctions")
    (folder / "sitecustomize.py").write_text(
        f"import os\nif os.path.exists({str(folder / 'short')!r}):\n    os.kill(os.getpid(), 9)\n"
    )
    cluster.environment["PYTHONPATH"] = str(folder)
    worker = cluster.worker("--swift", str(folder / "Functions"), "--label", "is=sick", name="sick")
    del cluster.environment["PYTHONPATH"]
    return worker


@contextlib.contextmanager
def killed_at_start(_worker, folder):
    (folder / "short").touch()
    yield list, "signal 9"
    (folder / "short").unlink()


@contextlib.contextmanager
def without_descriptors(worker, _folder):
    before = resource.prlimit(worker.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(worker.pid, resource.RLIMIT_NOFILE, (8, before[1]))
    yield list, "Too many open files"
    resource.prlimit(worker.pid, resource.RLIMIT_NOFILE, before)


@contextlib.contextmanager
def without_its_executable(_worker, folder):
    (folder / "Functions").rename(folder / "away")
    yield isthmus.swift("sameTexts"), "No such file"
    (folder / "away").rename(folder / "Functions")


@pytest.mark.parametrize("trouble", [killed_at_start, without_descriptors, without_its_executable])
def test_the_other_worker_runs_all_and_the_sick_one_is_tried_again(cluster, tmp_path, trouble):
    cluster.scheduler()
    sick = start_sick_worker(cluster, tmp_path)
    cluster.worker("--swift", str(RELEASE / "TestFunctions"))
    client = cluster.client()
    there = client.options(affinity={"is": "sick"}, idempotent=False)
    with trouble(sick, tmp_path) as (function, words):
        kill_executors(sick)
        bound = there.submit(function, [])
        futures = [client.options(idempotent=number % 2 == 0).submit(function, []) for number in range(300)]
        assert client.gather(futures) == [[]] * 300
        eventually(lambda: words in cluster.log("scheduler"), "the log says why")
        eventually(lambda: PAUSED in cluster.verb("nodes").stdout, "the worker is shown as paused")
        if trouble is without_its_executable:
            assert there.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    assert bound.result(DEADLINE_SECONDS) == []
    assert PAUSED not in cluster.verb("nodes").stdout


def test_an_executor_that_dies_before_it_begins_costs_no_task(cluster):
    cluster.scheduler()
    cluster.worker()
    once = cluster.client().options(idempotent=False)
    executor = once.submit(os.getpid).result(DEADLINE_SECONDS)
    os.kill(executor, signal.SIGSTOP)
    future = once.submit(os.getpid)
    eventually(future.running, "the worker has sent it there")
    os.kill(executor, signal.SIGKILL)
    assert future.result(DEADLINE_SECONDS) != executor


@pytest.mark.parametrize("how", ["full disk", "killed"])
def test_an_initializer_that_fails_on_one_worker(cluster, how):
    def prepare(sick):
        if os.getppid() == sick and how == "killed":
            os.kill(os.getpid(), signal.SIGKILL)
        with open("/dev/full" if os.getppid() == sick else os.devnull, "w") as file:
            file.write("data")

    cluster.scheduler()
    sick, well = cluster.worker(name="sick"), cluster.worker()
    once = cluster.client(initializer=prepare, initargs=(sick.pid,)).options(idempotent=False)
    futures = [once.submit(os.getppid) for _ in range(100)]
    assert {future.result(DEADLINE_SECONDS) for future in futures} == {well.pid}


def test_a_client_outlasts_a_worker_that_cannot_store_its_code(cluster, tmp_path):
    (tmp_path / "shipped.py").touch()
    cluster.scheduler()
    cluster.environment["ISTHMUS_CODE_DIR"] = str(tmp_path / "shipped.py" / "below a file")
    cluster.worker(name="sick")
    del cluster.environment["ISTHMUS_CODE_DIR"]
    client = cluster.client(py_modules=[tmp_path / "shipped.py"])
    with pytest.raises(isthmus.InitializerFailed, match="below a file"):
        client.submit(os.getppid).result(DEADLINE_SECONDS)
    well = cluster.worker()
    assert client.submit(os.getppid).result(DEADLINE_SECONDS) == well.pid


def test_all_threads_of_a_cluster_keep_the_nice_value_of_their_program():
    program = f"""if True:
        import isthmus, os
        from kit.cluster import descendants_of
        with isthmus.Client(slots=1, swift={str(RELEASE / "TestFunctions")!r}) as client:
            client.gather([client.submit(abs, 1), client.submit(isthmus.swift("sameTexts"), [])])
            pids = descendants_of(os.getpid())
            threads = [int(one) for pid in pids for one in os.listdir(f"/proc/{{pid}}/task")]
            assert {{os.getpriority(os.PRIO_PROCESS, one) for one in threads}} == {{os.nice(0)}}
    """
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run(
        ["nice", "-n", "5", sys.executable, "-c", program], env=environment, check=True, timeout=60
    )


def test_a_worker_that_rejoins_without_executors_still_offers_python(cluster, tmp_path):
    cluster.scheduler()
    sick = start_sick_worker(cluster, tmp_path)
    with killed_at_start(sick, tmp_path):
        kill_executors(sick)
        eventually(lambda: cluster.log("sick").count("an executor ended") > 3, "new executors have died")
        cluster.kill("scheduler")
        cluster.scheduler(name="second")
        eventually(cluster.nodes, "the worker has joined again")
    assert cluster.client().submit(abs, -1).result(DEADLINE_SECONDS) == 1
