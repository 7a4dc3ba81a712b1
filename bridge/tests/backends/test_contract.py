"""Guarantees for tasks, which Isthmus's workers and all other engines must provide."""

from __future__ import annotations

import os
import time
from concurrent.futures import CancelledError
from typing import TYPE_CHECKING, Any

import pytest
from backend_engines import SECONDS, STOPPING
from backend_tasks import function_of_main, hold, started
from kit.cancelling import check_answers
from kit.cluster import eventually

import isthmus

if TYPE_CHECKING:
    from pathlib import Path

    from backend_engines import Engine
    from kit.cluster import Cluster

    from isthmus.client import TaskView

#: This fills several groups of calls, and more than one batch of the client's releases.
MANY = 5_000


def test_tasks_run_on_the_engine(client: TaskView, engine: Engine) -> None:
    pids = [client.submit(os.getpid).result(SECONDS) for _ in range(5)]
    assert all(engine.is_worker(pid) for pid in pids)


def test_values_and_arguments(client: TaskView) -> None:
    assert client.submit(divmod, 7, 2).result(SECONDS) == (3, 1)
    assert client.submit(int, "11", base=2).result(SECONDS) == 3


def test_functions_of_main_and_closures(client: TaskView) -> None:
    source = "factor = 3\nclass Box:\n    x = 4\ndef f(y):\n    return Box.x * factor + y"
    assert client.submit(function_of_main(source, "f"), 5).result(SECONDS) == 17
    offset = 10
    assert client.submit(lambda x: x + offset, 1).result(SECONDS) == 11


def test_coroutine_functions(client: TaskView) -> None:
    source = "import asyncio\nasync def f(x):\n    await asyncio.sleep(0.01)\n    return x + 1"
    assert client.submit(function_of_main(source, "f"), 5).result(SECONDS) == 6


def test_exceptions_keep_their_class_and_traceback(client: TaskView) -> None:
    source = "class Oops(Exception):\n    pass\ndef f(text):\n    raise Oops(text) from KeyError(1)"
    future = client.submit(function_of_main(source, "f"), "no luck")
    error = future.exception(SECONDS)
    assert error is not None
    assert (type(error).__name__, error.args) == ("Oops", ("no luck",))
    assert isinstance(error.__cause__, BaseException)
    text = str(error.__cause__)
    assert "in f" in text
    assert "Oops: no luck" in text
    assert "isthmus_bridge" not in text


@pytest.mark.engines("dask", "celery")
def test_a_breakpoint_is_logged_and_passed(client: TaskView) -> None:
    future = client.submit(function_of_main("def f():\n    breakpoint()\n    return 1", "f"))
    assert future.result(SECONDS) == 1
    assert ":2 in f, because the debugger works only on the workers of Isthmus" in future.output.stderr


def test_output_and_logs_belong_to_their_task(client: TaskView) -> None:
    def say(number: int) -> None:
        import logging
        import sys

        print("out", number)
        print("err", number, file=sys.stderr)
        logging.getLogger("shop").warning("log %d", number)

    for number, future in enumerate([client.submit(say, number) for number in range(20)]):
        future.result(SECONDS)
        output = future.output
        assert output.stdout == f"out {number}\n"
        # Unless logging is configured, Python also writes log records to stderr.
        assert output.stderr.startswith(f"err {number}\n")
        assert output.log.endswith(f"WARNING shop: log {number}\n")


@pytest.mark.full
@pytest.mark.long_cases("ray", "dask")
def test_large_values(client: TaskView) -> None:
    import numpy as np

    size = 64 << 20
    data = np.arange(size // 8)
    there = client.submit(lambda array: (array.nbytes, int(array[-1])), data)
    assert there.result(SECONDS) == (size, size // 8 - 1)
    assert (client.submit(np.arange, size // 8).result(SECONDS) == data).all()


def test_a_task_may_write_to_its_arguments(client: TaskView) -> None:
    import numpy as np

    def increment(array: Any) -> float:
        array += 1
        return float(array[-1])

    for array in (np.zeros(20_000), np.zeros(1 << 20), client.submit(np.zeros, 1 << 20)):
        assert [client.submit(increment, array).result(SECONDS) for _ in range(3)] == [1, 1, 1]


def test_a_graph(client: TaskView) -> None:
    first = client.submit(lambda x: [x] * 3_000, 7)
    second = client.submit(sum, first)
    third = client.submit(lambda pair, deep: (pair, deep["list"][0][:2]), second, {"list": [first]})
    assert third.result(SECONDS) == (21_000, [7, 7])
    broken = client.submit(abs, client.submit(int, "seven"))
    with pytest.raises(ValueError, match="seven"):
        broken.result(SECONDS)


def test_a_chain_of_short_calls(client: TaskView) -> None:
    future = client.submit(abs, 0)
    for _ in range(50):
        future = client.submit(lambda x: x + 1, future)
    assert future.result(SECONDS) == 50


def test_errors_name_objects_that_cannot_be_pickled(client: TaskView) -> None:
    import threading

    with pytest.raises(isthmus.NotSerializable, match="lock"):
        client.submit(print, threading.Lock()).result(SECONDS)
    with pytest.raises(isthmus.NotSerializable, match="lock"):
        client.submit(threading.Lock).result(SECONDS)


def test_an_initializer_runs_once_per_process_and_shares_its_globals(
    cluster: Cluster, engine: Engine
) -> None:
    source = (
        "def begin(x):\n    global count\n    count = [x]\ndef f():\n    count.append(0)\n    return count"
    )
    space: dict[str, Any] = {"__name__": "__main__"}
    exec(source, space)
    with isthmus.Client(cluster.address, initializer=space["begin"], initargs=(7,)) as other:
        view = other.options(backend=engine.name)
        found = [view.submit(space["f"]).result(SECONDS) for _ in range(6)]
    assert all(one[0] == 7 for one in found)
    # The engine has two processes, and the initializer ran only once in each.
    assert max(map(len, found)) >= 4


@pytest.mark.engines(*STOPPING)
def test_a_running_task_can_be_stopped(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    def wait(path: str) -> None:
        import pathlib
        import time

        try:
            pathlib.Path(path, "begun").touch()
            while True:
                time.sleep(0.01)
        finally:
            pathlib.Path(path, "ended").touch()

    # It must not be killed before it has handled the exception.
    future = client.options(grace=SECONDS).submit(wait, str(tmp_path))
    eventually((tmp_path / "begun").exists, "the function has begun")
    eventually(future.running, "the client knows that it runs")
    assert not future.cancel()
    assert future.cancel(running=True)
    eventually((tmp_path / "ended").exists, "it has stopped")
    assert client.submit(abs, -1).result(SECONDS) == 1


def unfinished(cluster: Cluster) -> int:
    """The number of unfinished tasks according to the scheduler."""
    return sum(int(one["unfinished"]) for one in cluster.listing("nodes")["clients"])


@pytest.mark.full
def test_a_cancelled_task_never_starts(client: TaskView, cluster: Cluster, tmp_path: Path) -> None:
    # One after the other: while an earlier task still ends, a backend may put both into one group.
    running = [client.submit(hold(str(tmp_path)))]
    eventually(lambda: started(tmp_path), "one slot is taken")
    running.append(client.submit(hold(str(tmp_path))))
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    waiting = [client.submit(hold(str(tmp_path))) for _ in range(4)]
    # The scheduler also has two unfinished tasks before it hears of these.
    cluster.clients[0].flush(SECONDS)
    assert all(future.cancel() for future in waiting)
    with pytest.raises(CancelledError):
        waiting[0].result(SECONDS)
    eventually(lambda: unfinished(cluster) == 2, "the engine has given back the others")
    (tmp_path / "gate").touch()
    assert {future.result(SECONDS) for future in running} == set(started(tmp_path))
    assert client.submit(abs, -1).result(SECONDS) == 1
    assert len(started(tmp_path)) == 2


@pytest.mark.full
def test_cancel_tells_the_truth_in_a_backlog(client: TaskView, tmp_path: Path) -> None:
    def note(log, number):
        with open(log, "a") as file:
            file.write(f"{number}\n")
        time.sleep(0.005)
        return number

    futures = [client.submit(note, str(tmp_path / "log"), number) for number in range(MANY)]
    futures[100].result(SECONDS)
    check_answers(futures, [future.cancel() for future in futures], tmp_path / "log")


@pytest.mark.full
def test_a_task_ends_at_its_timeout(client: TaskView, engine: Engine) -> None:
    def wait() -> None:
        import time

        time.sleep(30)

    began = time.monotonic()
    with pytest.raises(isthmus.TaskTimeout):
        client.options(timeout=0.3, grace=0.5).submit(wait).result(SECONDS)
    assert time.monotonic() - began < 10
    assert client.options(timeout=5.0).submit(abs, -1).result(SECONDS) == 1


def test_retries(client: TaskView, tmp_path: Path) -> None:
    def fail_twice(path: str) -> int:
        with open(path, "a+") as file:
            file.write("x")
            file.seek(0)
            count = len(file.read())
        if count < 3:
            raise ConnectionError(count)
        return count

    future = client.options(retries=5, retry_on=ConnectionError).submit(fail_twice, str(tmp_path / "log"))
    assert future.result(SECONDS) == 3
    assert future.outcome is not None
    assert future.outcome.attempt == 3


@pytest.mark.full
def test_a_timeout_is_retried_if_it_is_named(client: TaskView) -> None:
    future = client.options(timeout=0.2, retries=1, retry_on=isthmus.TaskTimeout).submit(time.sleep, 30)
    assert isinstance(future.exception(SECONDS), isthmus.TaskTimeout)
    assert future.outcome is not None
    assert future.outcome.attempt == 2


@pytest.mark.full
def test_many_small_tasks(client: TaskView) -> None:
    def invert(number: int) -> float:
        return 1 / number

    futures = [client.submit(invert, number % 100) for number in range(MANY)]
    for number, future in enumerate(futures):
        if number % 100:
            assert future.result(SECONDS) == 1 / (number % 100)
        else:
            assert isinstance(future.exception(SECONDS), ZeroDivisionError)
    assert list(client.map(abs, range(-MANY, 0))) == list(range(MANY, 0, -1))


def die(path: str) -> Any:
    def dying() -> None:
        import os

        with open(path, "a") as file:
            file.write("x")
        os._exit(3)

    return dying


@pytest.mark.full
def test_a_task_that_kills_its_process_finally_fails(client: TaskView, tmp_path: Path) -> None:
    log = tmp_path / "starts"
    with pytest.raises(isthmus.TaskLost):
        client.submit(die(str(log))).result(2 * SECONDS)
    assert 1 < len(log.read_text()) < 10
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.full
def test_a_task_that_is_not_idempotent_starts_once(client: TaskView, tmp_path: Path) -> None:
    log = tmp_path / "starts"
    with pytest.raises(isthmus.TaskLost):
        client.options(idempotent=False).submit(die(str(log))).result(2 * SECONDS)
    assert log.read_text() == "x"
    assert client.submit(abs, -1).result(SECONDS) == 1
