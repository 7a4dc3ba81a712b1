"""The stack of a running task, and of one that has timed out or crashed."""

import asyncio
import ctypes
import os
import re
import signal
import subprocess
import sys
import time
import traceback
from contextlib import contextmanager

import cloudpickle
import pytest
from client_support import ROOT, eventually
from kit.interpreters import EACH_PYTHON

import isthmus

THREAD, COROUTINE = ({"mode": mode, "concurrency": 4} for mode in ("thread", "asyncio"))


@pytest.fixture(scope="module", autouse=True)
def _by_value():
    cloudpickle.register_pickle_by_value(sys.modules[__name__])
    yield
    cloudpickle.unregister_pickle_by_value(sys.modules[__name__])


@pytest.fixture(autouse=True)
def _idle(cluster):
    """Wait until the cancelled tasks of the last test have ended, or were killed with their executors."""
    cluster.options(resources={"cpu": 2}).submit(abs, 1).result(60)


def sleeps(_=None):
    time.sleep(600)


def holds_gil(_=None):
    # `system` waits again after a signal, and `PyDLL` keeps the GIL.
    ctypes.PyDLL(None).system(b"exec sleep 600")


async def awaits(_=None):
    await asyncio.Event().wait()


async def blocks(_=None):
    sleeps()


def outer(function, secret):
    return function(secret)


async def outer_async(function, secret):
    return await function(secret)


def names(text):
    return re.findall(rf'File "{re.escape(__file__)}", line \d+, in (\w+)', text)


def shows(text, chain):
    """Without the GIL, all threads are shown, also those that earlier tasks have left behind."""
    stacks = text.split("most recent call last") if holds_gil in chain else [text]
    return [function.__name__ for function in chain] in map(names, stacks)


def stack_with(future, words):
    return eventually(lambda: words in (text := future.stack()) and text, f"{words!r} in the stack")


@contextmanager
def running(view, function, *args):
    future = view.options(grace=0.5).submit(function, *args)
    try:
        yield future
    finally:
        future.cancel(running=True)


CASES = pytest.mark.parametrize(
    ("options", "chain"),
    [
        ({}, [outer, sleeps]),
        ({}, [outer, holds_gil]),
        ({}, [outer_async, awaits]),
        (THREAD, [outer, sleeps]),
        (THREAD, [outer, holds_gil]),
        (COROUTINE, [outer_async, awaits]),
        (COROUTINE, [outer_async, blocks, sleeps]),
    ],
    ids=lambda value: value.get("mode", "plain") if isinstance(value, dict) else value[1].__name__,
)


@CASES
def test_the_stack_has_the_frames_of_the_task_and_no_values(cluster, options, chain):
    with running(cluster.options(**options), *chain[:2], "hunter2") as future:
        text = stack_with(future, f"in {chain[-1].__name__}")
        assert shows(text, chain), text
        assert text.startswith(f"Task {future.task_id} ")
        assert "hunter2" not in text
        assert "isthmus_bridge" not in text
        assert not future.done()


@pytest.mark.timing
@CASES
def test_a_timeout_says_where_the_task_was(cluster, options, chain):
    error = cluster.options(timeout=2, grace=1.5, **options).submit(*chain[:2], None).exception(60)
    assert isinstance(error, isthmus.TaskTimeout)
    assert shows(str(error.__cause__), chain), error.__cause__


@pytest.mark.timing
@pytest.mark.parametrize("function", [sleeps, holds_gil])
def test_so_does_a_deadline(cluster, function):
    error = cluster.options(deadline=3, grace=1.5).submit(outer, function, None).exception(60)
    assert isinstance(error, isthmus.DeadlineExceeded)
    assert shows(str(error), [outer, function]), error


@pytest.mark.parametrize("number", [signal.SIGSEGV, signal.SIGTERM])
def test_so_does_the_death_of_an_executor(cluster, number):
    def dies(_):
        signal.raise_signal(number)

    error = cluster.options(idempotent=number != signal.SIGTERM).submit(outer, dies, None).exception(60)
    assert number.name in str(error)
    assert names("".join(traceback.format_exception(error))) == ["outer", "dies"]


def test_stacks_spell_names_that_are_not_ascii(cluster):
    def calls(function):
        # A backslash, a control character and an undecodable byte are shown as `faulthandler` does.
        exec(compile("def größe_数(): f()\ngröße_数()", "/maß😀\\x41\x85\udcff.py", "exec"), {"f": function})

    frame = r'File "/maß😀\x41\x85\udcff.py", line 1, in größe_数'
    error = cluster.options(idempotent=False).submit(calls, os.abort).exception(60)
    assert frame in str(error.__cause__)
    with running(cluster, calls, holds_gil) as future:
        assert frame in stack_with(future, "in holds_gil")


@pytest.mark.timing
def test_a_timeout_shows_the_coroutines_of_a_loop_that_the_task_runs(cluster):
    error = cluster.options(timeout=2).submit(lambda: asyncio.run(awaits())).exception(60)
    assert names(str(error.__cause__)) == ["awaits"]


def test_the_crash_of_a_child_process_is_not_taken_for_that_of_the_executor(cluster):
    def forks():
        if os.fork() == 0:
            os.abort()
        os.wait()
        signal.raise_signal(signal.SIGKILL)

    error = cluster.options(idempotent=False).submit(forks).exception(60)
    assert ("SIGKILL" in str(error), error.__cause__) == (True, None)


def test_each_of_several_coroutines_has_its_own_stack(cluster):
    view = cluster.options(**COROUTINE)
    with running(view, awaits) as first, running(view, outer_async, awaits, None) as second:
        assert names(stack_with(second, "in awaits")) == ["outer_async", "awaits"]
        assert names(asyncio.run(first.stack_async())) == ["awaits"]


def test_a_task_without_a_stack_says_why(cluster):
    with running(cluster, isthmus.command("sleep", "600")) as command:
        assert "Only Python code has a stack" in stack_with(command, "(sleep) is waiting")
        assert "is not running; `isthmus explain" in cluster.submit(abs, command).stack()
    assert stack_with(command, "has ended").strip() == f"Task {command.task_id} has ended."


@pytest.mark.parametrize("python", EACH_PYTHON)
def test_looking_does_not_disturb_compiled_code(python, tmp_path):
    gate = tmp_path / "gate"
    os.mkfifo(gate)
    program = f"""if True:
        import ctypes, os, isthmus
        def reads():
            # Any signal would make this call fail.
            return ctypes.PyDLL(None).poll((ctypes.c_int * 2)(os.open({str(gate)!r}, os.O_RDWR), 1), 1, -1)
        with isthmus.Client(slots=1) as client:
            future = client.submit(reads)
            while "holds the GIL" not in (text := future.stack()) or "line 5, in reads" not in text:
                assert not future.done()
            os.write(os.open({str(gate)!r}, os.O_RDWR), b"x")
            print(future.result(), future.outcome.attempt)
    """
    environment = os.environ | {"PYTHONPATH": f"{ROOT}/python/src:{ROOT}/bridge/src"}
    assert subprocess.check_output([python, "-c", program], env=environment, timeout=90) == b"1 1\n"
