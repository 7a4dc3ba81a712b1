"""Embedded clusters and their clients as processes: start, shutdown, crashes, forks and interrupts."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
import textwrap
import time
from pathlib import Path

import client_tasks as tasks
import pytest
from client_support import StandIns, eventually, finished, interrupted, program
from kit.cluster import children_of

import isthmus
from isthmus import Client
from isthmus._base import limits
from isthmus._client.embedded import find_binary

WAIT = 30.0


def is_alive(pid: int) -> bool:
    """Whether a thread of the process is left. Files stay open until the last thread has ended."""
    process = Path(f"/proc/{pid}")
    try:
        has_ended = (process / "stat").read_text().rpartition(") ")[2][0] in "ZX"
        return not has_ended or len(list((process / "task").iterdir())) > 1
    except OSError:
        return False


def test_a_cluster_starts_and_leaves_nothing_behind() -> None:
    client = Client(slots=1)
    directory = Path(client.address.removeprefix("ipc://")).parent
    assert directory.stat().st_mode & 0o777 == 0o700
    assert Path(client.control).exists()
    pid = int(client.submit(os.getppid).result(WAIT))
    client.shutdown()
    assert not is_alive(pid)
    assert not directory.exists()


def test_the_default_slots_are_the_processors_that_may_be_used() -> None:
    process = program(
        """
        import os
        from isthmus import Client
        os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
        with Client() as client:
            print(client._slots)
        """
    )
    out, err = finished(process)
    assert out == "1\n", err


def test_arguments_are_checked_before_anything_starts() -> None:
    with pytest.raises(ValueError, match="slots cannot be negative"):
        Client(slots=-1)
    with pytest.raises(TypeError, match="initializer"):
        Client(initializer="print")  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="isthmus worker"):
        Client("tcp://localhost:1", slots=2)


def test_the_error_for_a_missing_binary_suggests_a_solution(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ISTHMUS_BINARY", "/nowhere/isthmus")
    with pytest.raises(isthmus.ClusterError, match="ISTHMUS_BINARY"):
        Client()
    monkeypatch.delenv("ISTHMUS_BINARY")
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setattr("isthmus._client.embedded.__file__", "/nowhere/_client/embedded.py")
    with pytest.raises(isthmus.ClusterError, match="make build"):
        Client()


@pytest.mark.timing
def test_a_cluster_that_cannot_start_executors_reports_why(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    binary = tmp_path / "isthmus"
    binary.write_text(
        "#!/bin/sh\n"
        """echo '{"time":"00:00Z","level":"error","logger":"worker","message":"no room"}' >&2\n"""
        "exec sleep 600\n"
    )
    binary.chmod(0o700)
    monkeypatch.setenv("ISTHMUS_BINARY", str(binary))
    began = time.monotonic()
    with pytest.raises(isthmus.ClusterError, match="no room"):
        Client()
    assert time.monotonic() - began < limits.START_SECONDS / 2


def test_a_program_that_ignores_sigchld() -> None:
    """Some servers ignore SIGCHLD.

    The cluster inherits this setting, but must still wait for its executors.
    """
    process = program(
        """
        import signal
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        from isthmus import Client
        with Client(slots=1) as client:
            print(client.submit(pow, 2, 3).result())
        """
    )
    out, err = finished(process)
    assert out == "8\n", err


def test_an_address_without_a_scheduler(tmp_path: Path) -> None:
    with pytest.raises(isthmus.ClusterError, match="no scheduler"):
        Client(f"ipc://{tmp_path}/scheduler.ipc")
    with pytest.raises(isthmus.ClusterError, match="needs keys"):
        Client("tcp://127.0.0.1:1")
    with pytest.raises(isthmus.ClusterError, match="not an address"):
        Client("localhost")


def test_a_cluster_ends_when_its_client_is_killed() -> None:
    process = program(
        """
        import os, time
        from isthmus import Client
        client = Client(slots=1)
        print("executor", client.submit(os.getpid).result(), flush=True)
        client.submit(time.sleep, 1000)
        time.sleep(1000)
        """
    )
    assert process.stdout is not None
    executor = int(process.stdout.readline().split()[1])
    family = children_of(process.pid)
    assert family
    assert is_alive(executor)
    process.kill()
    process.wait()
    eventually(lambda: not any(is_alive(pid) for pid in [executor, *family]), "the cluster is gone")
    process.communicate()


def test_tasks_are_completed_without_a_call_of_shutdown(tmp_path: Path) -> None:
    trace = tmp_path / "trace"
    out, err = finished(
        program(
            f"""
            import atexit, client_tasks as tasks
            from isthmus import Client
            client = Client(slots=1)
            @atexit.register
            def late():
                try:
                    client.submit(id, None)
                except RuntimeError as error:
                    print(error)
            client.submit(tasks.nap, 0.3)
            client.submit(tasks.append_line, {str(trace)!r}, "done")
            print("leaving")
            """
        )
    )
    assert err == ""
    assert out.splitlines() == ["leaving", "cannot schedule new futures after shutdown"]
    assert trace.read_text() == "done\n"


def test_functions_of_main_are_pickled_by_value() -> None:
    out, err = finished(
        program(
            """
            from isthmus import Client
            class Point:
                def __init__(self, x): self.x = x
            def double(point): return Point(2 * point.x)
            with Client(slots=1) as client:
                print(client.submit(double, Point(3)).result().x)
                print([p.x for p in client.map(double, [Point(1), Point(2)])])
            """
        )
    )
    assert err == ""
    assert out.splitlines() == ["6", "[2, 4]"]


def test_pending_tasks_fail_when_the_cluster_dies() -> None:
    client = Client(slots=1)
    pid = client.submit(os.getppid).result(WAIT)
    future = client.submit(tasks.nap, 1000)
    os.kill(pid, signal.SIGKILL)
    with pytest.raises(isthmus.ClusterError, match="SIGKILL"):
        future.result(WAIT)
    with pytest.raises(isthmus.ClusterError, match="SIGKILL"):
        client.submit(int, "1")
    client.shutdown()


def command_of(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().decode()
    except OSError:
        return ""


def test_the_initializer_runs_before_the_first_task() -> None:
    with Client(slots=1, initializer=tasks.set_environment, initargs=("ISTHMUS_TEST", "ready")) as client:
        assert client.submit(tasks.environment, "ISTHMUS_TEST").result(WAIT) == "ready"


def test_a_failing_initializer_breaks_the_client(tmp_path: Path) -> None:
    from concurrent.futures.process import BrokenProcessPool

    def refuse(path: str) -> None:
        tasks.refuse(tasks.wait_for_file(path, "no"))

    # After the failure, `submit` itself raises.
    gate = tmp_path / "gate"
    client = Client(slots=1, initializer=refuse, initargs=(str(gate),))
    futures = [client.submit(int, "1") for _ in range(3)]
    gate.touch()
    for future in futures:
        with pytest.raises(BrokenProcessPool, match="initializer"):
            future.result(WAIT)
    with pytest.raises(BrokenProcessPool, match="initializer") as caught:
        client.submit(int, "1")
    assert str(caught.value).count("initializer") == 1
    client.shutdown()


def test_a_crash_is_attributed_to_one_value_of_a_chunk(cluster: Client) -> None:
    from functools import partial

    results = cluster.map(partial(tasks.die_at, 6), range(16), chunksize=8)
    assert [next(results) for _ in range(6)] == list(range(6))
    with pytest.raises(isthmus.ExecutorCrashed, match="7"):
        next(results)


def test_a_crash_does_not_repeat_earlier_tasks(tmp_path: Path) -> None:
    path = tmp_path / "runs"
    with Client(slots=1) as client:
        # Lists, because outcomes of simple types have a way of their own.
        futures = [client.submit(tasks.append_line, str(path), [number]) for number in range(20)]
        with pytest.raises(isthmus.ExecutorCrashed):
            client.options(retries=0).submit(tasks.die_at, 1, 1).result(WAIT)
        assert [future.result(WAIT) for future in futures] == [[number] for number in range(20)]
    assert path.read_text().split("\n")[:-1] == [str([number]) for number in range(20)]


def test_a_future_provides_the_output_of_its_task(cluster: Client) -> None:
    future = cluster.submit(tasks.talk, "hello")
    assert isthmus.output(future).stdout == "said hello\n"
    assert "whispered hello" in future.output.stderr
    assert future.result(WAIT) == "hello"
    assert future.output.stdout == "said hello\n"


def test_a_timeout_ends_the_task(cluster: Client) -> None:
    future = cluster.options(timeout=0.2, grace=0.2).submit(time.sleep, 1000)
    with pytest.raises(isthmus.TaskTimeout, match=f"{future.task_id} .* timeout of 0.2 s"):
        future.result(WAIT)
    assert cluster.submit(int, "3").result(WAIT) == 3


def test_a_forked_child_cannot_use_the_embedded_cluster_of_its_parent() -> None:
    out, err = finished(
        program(
            """
            import os, warnings
            warnings.simplefilter("ignore")
            from isthmus import Client, ForkedClientError
            client = Client(slots=1)
            pending = client.submit(pow, 2, 3)
            child = os.fork()
            if child == 0:
                for attempt in (lambda: client.submit(pow, 2, 2), ):
                    try:
                        attempt()
                    except ForkedClientError as error:
                        print("child:", "parent process" in str(error), flush=True)
                with Client(client.address) as own:
                    print("own:", own.submit(pow, 2, 4).result(20), flush=True)
                os._exit(0)
            os.waitpid(child, 0)
            print("parent:", pending.result(20), client.submit(pow, 2, 5).result(20))
            client.shutdown()
            """
        )
    )
    assert out.splitlines() == ["child: True", "own: 16", "parent: 8 32"], err


def test_interrupts_lose_no_results(stand_ins: StandIns) -> None:
    """Ctrl-C may interrupt the thread that drives the link at any point, repeatedly."""
    address = stand_ins.start()
    out, err = finished(
        program(
            f"""
            import os, signal, threading, time
            from isthmus import Client
            client = Client({address!r})
            stop, armed = threading.Event(), False
            def handle(*_):
                # Only raise where this program catches it.
                global armed
                if armed:
                    armed = False
                    raise KeyboardInterrupt
            signal.signal(signal.SIGINT, handle)
            def interrupt():
                while not stop.wait(0.003):
                    os.kill(os.getpid(), signal.SIGINT)
            futures, interrupted = [], 0
            for _ in range(3000):
                futures.append(client.submit(pow, 2, 3))
            interrupter = threading.Thread(target=interrupt)
            interrupter.start()
            index = 0
            while interrupted < 60:
                try:
                    armed = True
                    assert futures[index].result(30) == 8
                    futures[index] = client.submit(pow, 2, 3)
                    armed = False
                except KeyboardInterrupt:
                    interrupted += 1
                # At first each call waits for its task; later most tasks have ended already.
                if interrupted >= 20:
                    index = (index + 1) % len(futures)
            stop.set()
            interrupter.join()
            print({{future.result(30) for future in futures}})
            print(client.submit(pow, 2, 5).result(30))
            client.shutdown()
            """
        )
    )
    assert out.splitlines() == ["{8}", "32"], err


@pytest.mark.timing
def test_an_interrupt_does_not_wait_for_queued_tasks() -> None:
    code, out, err, seconds = interrupted(
        textwrap.dedent(
            """
            import time
            from isthmus import Client
            try:
                with Client(slots=1) as client:
                    futures = [client.submit(time.sleep, 30) for _ in range(4)]
                    print("ready", flush=True)
                    futures[0].result()
            finally:
                print([future.cancelled() for future in futures])
            """
        ),
        1,
    )
    assert out.splitlines() == ["ready", str([True] * 4)], err
    assert code == -signal.SIGINT
    assert seconds < 15


@pytest.mark.parametrize(
    "wait", ["client.submit(time.sleep, 30).result()", "list(client.map(time.sleep, [30]))"]
)
@pytest.mark.timing
def test_an_interrupted_program_does_not_wait_for_its_task(wait: str) -> None:
    """Without `with`, the task that the program waited for is stopped, and all other tasks are completed."""
    code, out, err, seconds = interrupted(
        textwrap.dedent(
            f"""
            import atexit, threading, time
            from isthmus import Client
            client = Client(slots=2)
            other, ended = client.submit(time.sleep, 2), []
            other.add_done_callback(lambda future: ended.append(future.exception()))
            atexit.register(lambda: print(*ended))
            def announce():
                # An interrupt between `submit` and the wait would leave the task running.
                while not client._engine.lead.is_taken:
                    time.sleep(0.005)
                print("ready", flush=True)
            threading.Thread(target=announce, daemon=True).start()
            {wait}
            """
        ),
        1,
    )
    assert code == -signal.SIGINT
    assert out.splitlines() == ["ready", "None"], err
    assert seconds < 15


@pytest.mark.timing
def test_a_second_interrupt_ends_the_wait_at_exit() -> None:
    code, _, err, seconds = interrupted(
        textwrap.dedent(
            """
            import sys, threading, time
            from isthmus import Client
            client = Client(slots=1)
            future = client.submit(time.sleep, 30)
            close = client._engine.close
            def waits(wait, cancel=False):
                print("waits", flush=True)
                close(wait, cancel)
            client._engine.close = waits
            print("ready", flush=True)
            # A signal that arrives just before a sleep begins is only handled after it.
            while True:
                time.sleep(0.01)
            """
        ),
        2,
    )
    assert code == -signal.SIGINT
    assert err.count("Traceback") == 1, err
    assert err.rstrip().endswith("KeyboardInterrupt")
    assert seconds < 15


@pytest.mark.parametrize("runtime", ["missing", "longer/than/the/path/of/a/socket/" + 60 * "x"])
def test_the_command_finds_a_cluster_whose_folder_is_not_the_usual_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, runtime: str
) -> None:
    folder = tmp_path / runtime
    if runtime != "missing":
        folder.mkdir(parents=True)
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(folder))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr(tempfile, "tempdir", None)
    with Client(slots=1) as client:
        done = subprocess.run(
            [find_binary(), "status", "--json"], capture_output=True, text=True, check=False
        )
        # If other clusters are running, the command lists them.
        assert str(Path(client.control).parent) in done.stdout + done.stderr


def test_the_next_client_removes_the_folder_of_a_killed_one(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    # In the usual place, any other client on the machine could be the next one.
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path_factory.mktemp("run")))
    process = program(
        """
        import time
        from isthmus import Client
        client = Client(slots=1)
        print(client.address, flush=True)
        time.sleep(1000)
        """
    )
    assert process.stdout is not None
    directory = Path(process.stdout.readline().strip().removeprefix("ipc://")).parent
    [cluster] = [child for child in children_of(process.pid) if "isthmus" in command_of(child)]
    os.utime(directory, (0, 0))
    with Client(slots=1):
        assert (directory / "scheduler.ipc").exists(), "a cluster that runs keeps its folder"
    processes = [cluster, *children_of(cluster)]
    process.kill()
    process.communicate()
    eventually(lambda: not any(map(is_alive, processes)), "the cluster and its executors are gone")
    assert directory.exists()
    os.utime(directory, (0, 0))
    with Client(slots=1):
        assert not directory.exists()
