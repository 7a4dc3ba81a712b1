"""Run CPython's own tests of `concurrent.futures` with `Client`, and write their results as JSON.

    python cpython_suite.py REPORT

The tests come from the `test` package of the running interpreter. Its mixins use an `executor_type`, which is
a client with an embedded cluster here.
"""

from __future__ import annotations

import importlib
import json
import os
import sys
import time
import traceback
import unittest
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

from isthmus import Client

_POOL_PROCESSES = "inspects the processes of a pool"

#: Tests of behaviour that does not apply to a client of a cluster, with the reason.
NOT_APPLICABLE = {
    "test_interpreter_shutdown": "a client handles the output of tasks differently, see test_watching.py",
    "test_hang_gh83386": "a client handles the output of tasks differently, see test_watching.py",
    "test_hang_gh94440": "tests how a pool forks",
    "test_killed_child": f"{_POOL_PROCESSES}; a crashed executor fails only its own task",
    "test_saturation": _POOL_PROCESSES,
    "test_idle_process_reuse_one": _POOL_PROCESSES,
    "test_idle_process_reuse_multiple": _POOL_PROCESSES,
    "test_ressources_gced_in_workers": "uses objects of a multiprocessing.Manager",
    "test_max_tasks_per_child": "a parameter of ProcessPoolExecutor",
    "test_max_tasks_per_child_defaults_to_spawn_context": "a parameter of ProcessPoolExecutor",
    "test_max_tasks_early_shutdown": "a parameter of ProcessPoolExecutor",
    "test_python_finalization_error": "tests the threads of ProcessPoolExecutor",
    "test_gh105829_should_not_deadlock_if_wakeup_pipe_full": "tests the threads of ProcessPoolExecutor",
    "test_shutdown_deadlock_pickle": "tests the threads of ProcessPoolExecutor",
}

#: Tests that expect a sleeping task to be unfinished when they end. Their sleeps of about a second can be
#: over before a busy machine has run the other tasks, so they are made longer, and stopped after the test.
LEAVE_A_SLEEPER = {
    "test_first_completed",
    "test_first_completed_some_already_completed",
    "test_first_exception",
    "test_first_exception_one_already_failed",
    "test_first_exception_some_already_complete",
    "test_future_times_out",
    "test_map_timeout",
    "test_timeout",
    "test_zero_timeout",
}
LONG_SLEEP_SECONDS = 30
WAIT_SECONDS = 30

MIXINS = (
    "ExecutorTest",
    "WaitTests",
    "AsCompletedTests",
    "ExecutorShutdownTest",
    "InitializerMixin",
    "ProcessPoolExecutorTest",
    "ExecutorDeadlockTest",
)


def modules() -> list[Any]:
    """The modules that contain the mixins: a single module up to Python 3.11, a package since 3.12."""
    package = importlib.import_module("test.test_concurrent_futures")
    if not hasattr(package, "__path__"):
        return [package]
    names = ("util", "executor", "test_wait", "test_as_completed", "test_shutdown", "test_init")
    names += ("test_process_pool", "test_deadlock")
    return [importlib.import_module(f"test.test_concurrent_futures.{name}") for name in names]


def client(max_workers: int, mp_context: object = None, **arguments: Any) -> Client:
    """Create a client; the mixins use this function as their `executor_type`."""
    return Client(max_workers=max_workers, **arguments)


def run_program(run: Any, flag: str, text: str) -> Any:
    """Run a test's program with `Client` instead of the executors of the standard library."""
    text = text.replace("from concurrent.futures import", "from cpython_suite import")
    return run(flag, text, __isolated=False, PYTHONPATH=os.pathsep.join(sys.path))


def sleep_long(seconds: float) -> None:
    """Replaces `time.sleep` in the tests of `LEAVE_A_SLEEPER`. A sleep of no time stays as it is."""
    time.sleep(LONG_SLEEP_SECONDS if seconds else 0)


def with_long_sleeps(method: Any) -> Any:
    """A test method whose sleeping tasks last until it has ended."""

    def run(test: Any) -> None:
        try:
            with mock.patch.object(sys.modules[method.__module__], "time", SimpleNamespace(sleep=sleep_long)):
                method(test)
        finally:
            test.executor.cancel_all(running=True)

    return run


def with_a_started_task(method: Any) -> Any:
    """A test method whose first `submit` returns when its task has started.

    `test_cancel_futures` expects that a task starts before the request to cancel all of them arrives, but a
    busy worker may read both at once.
    """

    def run(test: Any) -> None:
        submit = test.executor.submit

        def submit_first(*args: Any) -> Any:
            del test.executor.submit
            future, deadline = submit(*args), time.monotonic() + WAIT_SECONDS
            while not (future.running() or future.done()):
                assert time.monotonic() < deadline, "the first task starts"
                time.sleep(0.005)
            return future

        test.executor.submit = submit_first
        method(test)

    return run


def suite() -> unittest.TestSuite:
    """The tests of all mixins, with a client as their executor."""
    found = {name: value for module in reversed(modules()) for name, value in vars(module).items()}
    for module in modules():
        if hasattr(module, "assert_python_ok"):
            module.assert_python_ok = partial(run_program, module.assert_python_ok)
    executor = type(
        "ClientMixin",
        (found["ExecutorMixin"],),
        {"executor_type": staticmethod(client), "worker_count": 2, "get_context": lambda _: None},
    )
    tests = unittest.TestSuite()
    for name in MIXINS:
        # The tests for process pools include those for all executors, which have already been added.
        seen = set(dir(found["ExecutorTest"])) if name == "ProcessPoolExecutorTest" else set()
        sleepers = LEAVE_A_SLEEPER.intersection(dir(found[name]))
        changed = {test: with_long_sleeps(getattr(found[name], test)) for test in sleepers}
        if name == "ExecutorShutdownTest":
            changed["test_cancel_futures"] = with_a_started_task(found[name].test_cancel_futures)
        made = type(f"Client{name}", (found[name], executor, found["BaseTestCase"]), changed)
        for test in unittest.defaultTestLoader.loadTestsFromTestCase(made):
            if test.id().rpartition(".")[2] not in seen:
                tests.addTest(test)
    return tests


def main() -> None:
    """Run the tests and write the report."""
    outcomes: dict[str, str] = {}
    # Enable the tests that CPython marks as expensive. There are only a few.
    importlib.import_module("test.support").use_resources = ["walltime", "cpu"]
    # It only warns, and on Python 3.10 it collects garbage 300 times for a thread that has ended.
    vars(importlib.import_module("test.support.threading_helper"))["threading_cleanup"] = lambda *_: None
    for test in suite():
        assert isinstance(test, unittest.TestCase)
        name = test.id().rpartition(".")[2]
        title = f"{type(test).__name__}.{name}"
        if name in NOT_APPLICABLE:
            outcomes[title] = f"not applicable: {NOT_APPLICABLE[name]}"
            continue
        result = unittest.TestResult()
        try:
            test.run(result)
        except Exception:
            outcomes[title] = f"failed: {traceback.format_exc()}"
            continue
        bad = [text for _, text in result.failures + result.errors]
        skipped = [text for _, text in result.skipped]
        outcomes[title] = f"failed: {bad[0]}" if bad else f"skipped: {skipped[0]}" if skipped else "passed"
        print(title, outcomes[title].partition(":")[0], flush=True)
    Path(sys.argv[1]).write_text(json.dumps(outcomes))


if __name__ == "__main__":
    main()
