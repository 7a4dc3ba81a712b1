"""`Future.replay` runs a failed call in this process exactly as it was submitted, or says why it cannot."""

from __future__ import annotations

import asyncio
import contextlib
import enum
import gc
import os
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from client_support import eventually

import isthmus
from isthmus import CannotReplay, Client, Future, hooks
from isthmus._base import limits
from isthmus._values.pickling.kept import Budget


def only_here(
    function: Callable[..., Any], elsewhere: Callable[[], object] = lambda: 1 / 0
) -> Callable[..., Any]:
    """A function that fails in an executor, and calls `function` in a replay."""
    pid = os.getpid()
    return lambda *args, **kwargs: function(*args, **kwargs) if os.getpid() == pid else elsewhere()


def failed(future: Future[Any]) -> Future[Any]:
    assert future.exception(30) is not None
    return future


def refused(future: Future[Any], words: str) -> None:
    with pytest.raises(CannotReplay, match=words):
        future.replay()


def test_the_traceback_has_the_frame_with_its_variables_and_source(cluster: Client) -> None:
    @isthmus.task(retries=1)
    def share(total: int, *, parts: int) -> float:
        return total / parts

    with pytest.raises(ZeroDivisionError) as caught:
        failed(cluster.submit(share, 6, parts=0)).replay()
    assert caught.traceback[-1].locals == {"total": 6, "parts": 0}
    assert traceback.extract_tb(caught.tb)[-1].line == "return total / parts"
    with pytest.raises(ValueError, match="'one'"):
        failed(cluster.submit(int, "one")).replay()


def test_after_a_timeout_a_crash_and_a_cancellation(cluster: Client) -> None:
    hangs = only_here(threading.get_ident, lambda: time.sleep(60))
    crashes = only_here(threading.get_ident, lambda: os._exit(1))
    assert failed(cluster.options(timeout=0.05).submit(hangs)).replay() == threading.get_ident()
    assert failed(cluster.options(idempotent=False).submit(crashes)).replay() == threading.get_ident()
    running = cluster.submit(hangs)
    waiting = cluster.submit(abs, running)
    eventually(running.running, "the task runs")
    refused(running, "has not ended")
    assert waiting.cancel()
    refused(waiting, "cancelled before")
    running.cancel(running=True)
    eventually(running.done, "the task ends")
    assert running.replay() == threading.get_ident()


@pytest.mark.parametrize("mode", [None, "asyncio"])
def test_a_coroutine_runs_in_this_thread_also_inside_a_loop(cluster: Client, mode: Any) -> None:
    ident = only_here(threading.get_ident)

    async def work() -> Any:
        await asyncio.sleep(0.001)
        return ident()

    async def cell() -> None:
        task = asyncio.current_task()
        assert future.replay() == threading.get_ident()
        await asyncio.sleep(0)
        assert asyncio.current_task() is task
        assert await future.stack_async() == future.stack() == f"Task {future.task_id} has ended."

    future = failed(cluster.options(mode=mode).submit(work))
    assert future.replay() == threading.get_ident()
    asyncio.run(cell())


@pytest.mark.parametrize("is_cached", [False, True])
def test_later_changes_do_not_reach_a_replay(cluster: Client, tmp_path: Path, is_cached: bool) -> None:
    view = cluster.options(cache=str(tmp_path) if is_cached else None)
    captured, given = [1], [2]
    function = only_here(lambda items: (captured.pop(), items.pop()))
    # The first call contains the function. The others name a definition, which the change then ends.
    futures = [failed(view.submit(function, given)) for _ in range(3)]
    captured[0], given[0] = 3, 4
    assert failed(view.submit(function, given)).replay() == (3, 4)
    assert [future.replay() for future in futures * 2] == [(1, 2)] * 6
    assert (captured, given) == ([3], [4])


@pytest.mark.parametrize("buffers", [0, 40])
def test_own_classes_stay_as_they_are(cluster: Client, monkeypatch: pytest.MonkeyPatch, buffers: int) -> None:
    class Color(enum.Enum):
        RED = 1

    class OwnError(Exception):
        count = 1

    def work(one: Any, color: Any, _: Any) -> None:
        OwnError.count += 1
        raise OwnError(OwnError.count, type(one) is OwnError, color is Color.RED)

    monkeypatch.setattr(limits, "CALL_BUFFERS_MAX", 1)
    arrays = [np.ones(10_000) for _ in range(buffers)]
    future = failed(cluster.submit(work, cluster.put(OwnError()), Color.RED, arrays))
    OwnError.count = 10
    for _ in range(2):
        with pytest.raises(OwnError, match="2, True, True"):
            future.replay()
    assert OwnError.count == 10


@pytest.mark.parametrize("count", [3, 20_000, 1_250_000])
def test_arrays_and_frames_are_new_writable_copies(cluster: Client, count: int) -> None:
    array, frame = np.ones(count), pd.DataFrame({"a": np.ones(count)})
    put, made = cluster.put(array), cluster.submit(np.ones, count)
    add = only_here(lambda frame, *arrays: [frame.a.sum(), *(np.add(a, 1, out=a).sum() for a in arrays)])
    future = failed(cluster.submit(add, frame, array, put, made))
    for _ in range(2):
        assert future.replay() == [count, *[2 * count] * 3]
        array[:] = frame.loc[:, "a"] = put.result(30)[:] = made.result(30)[:] = 7


def test_a_dropped_future_leaves_its_value_if_that_is_small(cluster: Client) -> None:
    echo = only_here(lambda *args: args)
    neutral = cluster.options(result="neutral")
    inner = [cluster.submit(bytes, 5000), cluster.submit(print, "x"), cluster.put(1), neutral.submit(abs, -2)]
    future = cluster.submit(echo, {"all": inner})
    del inner
    assert failed(future).replay() == ({"all": [bytes(5000), None, 1, 2]},)
    future = cluster.submit(divmod, 1, cluster.submit(int))
    with pytest.raises(ZeroDivisionError):
        failed(future).replay()
    future = cluster.submit(echo, cluster.submit(bytes, 2 << 20))
    refused(failed(future), "Keep that future in a variable")


def test_hooks_get_the_headers_of_the_submit(cluster: Client) -> None:
    tenants = ["first"]

    class Tenant:
        def inject(self, headers: dict[str, str]) -> None:
            headers["tenant"] = tenants.pop()

        @contextlib.contextmanager
        def around(self, arrival: hooks.Arrival) -> Iterator[None]:
            tenants.append(arrival.headers["tenant"])
            yield

    hooks.add(Tenant())
    try:
        assert failed(cluster.submit(only_here(abs), -1)).replay() == 1
    finally:
        hooks.remove(Tenant)
    assert tenants == ["first"]


def test_only_unfinished_and_failed_tasks_use_the_budget(
    cluster: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster._engine.ledger.kept, "budget", Budget(limits.REPLAY_SEGMENT_BYTES_MIN))
    data = bytes(2 << 20)
    good = cluster.submit(len, data)
    assert good.exception(30) is None
    first, second = (failed(cluster.submit(only_here(len), data)) for _ in range(2))
    assert first.replay() == len(data)
    refused(second, "at most 256 MiB")
    del first
    gc.collect()
    assert failed(cluster.submit(only_here(len), data)).replay() == len(data)


def test_each_refusal_gives_its_reason(cluster: Client) -> None:
    good, bad = cluster.submit(int), cluster.submit(int, "one")
    assert good.result(30) == 0
    refused(good, "has not failed")
    refused(failed(cluster.submit(abs, cluster.submit(abs, bad))), f"failed first.*{bad.task_id}")
    refused(cluster.submit(id, threading.Lock()), "never submitted")
    refused(failed(cluster.submit(isthmus.command("false"))), "Swift function or a command")
    stream = cluster.stream(lambda: (1 / 0 for _ in "a"))
    refused(failed(stream.future), "stream")
    with cluster.actor(dict) as actor:
        for key in ("small", bytes(100_000)):
            refused(failed(actor.pop(key)), "call of an actor")
    with cluster.detached("replayed") as batch:
        refused(batch.submit(int, "one"), "detached")
    refused(failed(cluster.attach("replayed")[0]), "attached")


SCRIPT = """
import pdb, sys, isthmus
level = 1
def deepen():
    global level
    level += 1
def work(step, divisor):
    step()
    return level / divisor
with isthmus.Client(sys.argv[1], initializer=int) as client:
    futures = [client.submit(work, deepen, client.submit(int)) for _ in range(3)]
assert "isthmus._tasks.replay" not in sys.modules
level = 10
try:
    futures[-1].replay()
except ZeroDivisionError:
    pdb.post_mortem()
assert level == 10
"""


def test_pdb_in_a_script_whose_client_is_closed(cluster: Client, tmp_path: Path) -> None:
    (tmp_path / "script.py").write_text(SCRIPT)
    command = [sys.executable, str(tmp_path / "script.py"), cluster.address]
    typed = "p level, divisor\nc\n"
    ran = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=60, check=True)
    assert "-> return level / divisor\n(Pdb) (2, 0)" in ran.stdout
    assert "does not run the initializer" in ran.stderr
