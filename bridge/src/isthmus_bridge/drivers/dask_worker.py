"""Runs the tasks of drivers on a worker of Dask: with their settings and output, and until the driver leaves.

The threads of a process share its variables and working folder. So calls that differ in them take turns.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import sys
import threading
import time
from functools import partial
from typing import Any, Final

import distributed
from distributed import threadpoolexecutor
from distributed.protocol.pickle import loads
from distributed.worker_state_machine import ExecuteFailureEvent

from isthmus_bridge.drivers.dask_process import (
    MARK,
    PRIVATE,
    RUN,
    Call,
    Driver,
    calls,
    current,
    drivers,
    mark_graphs,
    remove_upload,
    undo,
    wrap,
)

LOOK_SECONDS: Final = 0.01
"""How soon a call notices that it is its turn."""
PATIENCE_SECONDS: Final = 5.0
"""How long a call lets earlier ones go first, and waits in silence. A running call may depend on it."""
GRACE_SECONDS: Final = 1.0
"""How long an interrupted call may take to end, before its thread is replaced."""
NODE_START_SECONDS: Final = 2.0
"""The task of a hosted node never ends, but needs the worker's settings only to start its process."""
_NODE: Final = "isthmus_node-"

_waiting: Final[list[Call]] = []
_coroutines: Final[dict[Call, Any]] = {}
_adapted: Final[list[Any]] = []
_threads_lock: Final = threading.Lock()


class Plugin(distributed.WorkerPlugin):  # type: ignore[misc]
    """There is one for each driver."""

    def __init__(self, parcel: dict[str, Any]) -> None:
        self.parcel = parcel

    def setup(self, worker: Any) -> None:
        """Unpack the parcel."""
        self._driver = Driver(self.parcel, worker)
        del self.parcel
        if worker not in _adapted:
            _adapt(worker)

    async def teardown(self, worker: Any) -> None:
        """Stop what the driver still runs, and remove its code."""
        # Dask repeats the tasks of a worker that closes, unless they fail first.
        if worker.status != distributed.Status.closing:
            await asyncio.gather(*(_stop(call) for call in _coroutines if call.driver is self._driver))
        self._driver.leave()


def _adapt(worker: Any) -> None:
    if not _adapted:
        undo.callback(_adapted.clear)
        mark_graphs(lambda _: _mark(), lambda: _mark().partition("-")[0])
        for descriptor, stream in enumerate((sys.stdout, sys.stderr), 1):
            wrap(stream, "write", partial(_write, descriptor))
    _adapted.append(worker)
    handlers, earlier = worker.handlers, [one for one in worker.state.executing if not _is_node(one)]
    call_actor, remove_plugin = handlers["actor_execute"], handlers["plugin-remove"]

    def in_turn(work: Any, mark: str | None, task: Any = None) -> Any:
        driver = next((one for one in drivers if one.mark == mark and one.server is worker), None)
        return _in_turn(Call(driver, task), work, earlier)

    async def execute(usual: Any, key: Any, *, stimulus_id: str) -> Any:
        task = worker.state.tasks[key]

        async def work() -> Any:
            if isinstance(task.run_spec, bytes):
                if not _mark():
                    raise ImportError(f"the code of its driver is not on {worker.address}")
                task.run_spec = loads(task.run_spec)
            return await usual(key, stimulus_id=stimulus_id)

        try:
            return await in_turn(work, (task.annotations or {}).get(MARK), task)
        except Exception as error:
            return ExecuteFailureEvent.from_exception(
                error, key=key, run_id=task.run_id, stimulus_id=stimulus_id
            )

    async def actor_execute(actor: Any, **how: Any) -> Any:
        annotations = getattr(worker.state.tasks.get(actor), "annotations", None) or {}
        return await in_turn(partial(call_actor, actor=actor, **how), annotations.get(MARK))

    async def run(mark: str, **how: Any) -> Any:
        return await in_turn(partial(worker.run, None, **how), mark)

    async def plugin_remove(name: str) -> Any:
        remove_upload(worker, worker.plugins.get(name))
        return await remove_plugin(name=name)

    handlers.update({"actor_execute": actor_execute, "plugin-remove": plugin_remove, RUN: run})
    undo.callback(handlers.update, {"actor_execute": call_actor, "plugin-remove": remove_plugin})
    undo.callback(handlers.pop, RUN, None)
    wrap(worker, "execute", execute)
    # What `distributed.print` sends would arrive twice.
    wrap(
        worker,
        "log_event",
        lambda usual, topic, msg: None if topic == "print" and _mark() else usual(topic, msg),
    )
    for pool in worker.executors.values():
        if isinstance(pool, threadpoolexecutor.ThreadPoolExecutor):
            wrap(pool, "submit", partial(_submit, pool))


def _mark() -> str:
    call = current.get()
    return call.driver.mark if call and call.driver else ""


def _is_node(task: Any) -> bool:
    return task is not None and str(task.key).startswith(_NODE)


def _holds_thread(task: Any) -> bool:
    """A task that has seceded waits for others, so these must not wait for it."""
    return task is None or "executing" in {task.state, task.previous}


async def _in_turn(call: Call, work: Any, earlier: list[Any]) -> Any:
    """`earlier` are the tasks that began before the worker was adapted."""
    if call.driver and call.driver.problem:
        raise ImportError(call.driver.problem)
    if call.task in earlier:
        earlier.remove(call.task)
    _coroutines[call], token = asyncio.current_task(), current.set(call)
    try:
        await _await_turn(call, earlier)
        call.begin()
        if _is_node(call.task):
            call.is_node = True
            asyncio.get_running_loop().call_later(NODE_START_SECONDS, call.end)
        return await work()
    except asyncio.CancelledError:
        if call.is_abandoned:
            raise RuntimeError("its driver has ended") from None
        raise
    finally:
        del _coroutines[call]
        current.reset(token)
        call.end()
        for descriptor, text in call.unsent.items():
            if text and call.driver:
                call.driver.write(descriptor, text)


async def _await_turn(call: Call, earlier: list[Any]) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    _waiting.append(call)
    try:
        while True:
            is_patient = time.monotonic() < until
            ahead = [*calls, *_waiting[: _waiting.index(call) if is_patient else 0]]
            others = [one.task for one in ahead if one.settings != call.settings]
            if not any(map(_holds_thread, others + earlier if call.settings else others)):
                return
            if call.driver and not is_patient:
                call.driver.warn("a task waits for one in its process that has another env or working folder")
            await asyncio.sleep(LOOK_SECONDS)
    finally:
        _waiting.remove(call)


def _submit(pool: Any, usual: Any, /, *args: Any, **how: Any) -> Any:
    call = current.get()
    if call and call.driver and not call.pool:
        call.pool = pool
        return usual(_in_thread, call, partial(args[0], *args[1:], **how))
    return usual(*args, **how)


def _in_thread(call: Call, work: Any) -> Any:
    token = current.set(call)
    try:
        call.thread = threading.current_thread()
        return work()
    finally:
        with contextlib.suppress(asyncio.CancelledError), _threads_lock:
            call.thread = None
        current.reset(token)
        if threading.current_thread() not in getattr(call.pool, PRIVATE["threads"]):
            threadpoolexecutor.thread_state.proceed = False


async def _stop(call: Call) -> None:
    with _threads_lock:
        if call.thread:
            identity, error = ctypes.c_ulong(call.thread.ident or 0), ctypes.py_object(asyncio.CancelledError)
            ctypes.pythonapi.PyThreadState_SetAsyncExc(identity, error)
    until = time.monotonic() + GRACE_SECONDS
    while call.thread and time.monotonic() < until:
        await asyncio.sleep(LOOK_SECONDS)
    with _threads_lock:
        if call.thread:
            # It is in native code, and ends when that returns. The next `submit` starts another thread.
            getattr(call.pool, PRIVATE["threads"]).discard(call.thread)
            call.pool.submit(int)
    call.is_abandoned = True
    if call in _coroutines:
        _coroutines[call].cancel()
    call.end()


def _write(descriptor: int, usual: Any, text: str) -> Any:
    call = current.get()
    if call is None or call.driver is None or call not in _coroutines:
        return usual(text)
    # Whole lines are sent, so that those of different tasks do not mix.
    unsent = call.unsent[descriptor] + text
    end = max(unsent.rfind("\n"), unsent.rfind("\r")) + 1
    call.unsent[descriptor] = unsent[end:]
    if end:
        call.driver.write(descriptor, unsent[:end])
    return len(text)
