"""Task functions that submit tasks and wait for them in different ways. Executors import them by name."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import isthmus


def child() -> isthmus.Future[int]:
    return isthmus.get_client().submit(abs, -7)


def with_result() -> int:
    return child().result()


def with_exception() -> int:
    future = child()
    assert future.exception() is None
    return future.result()


def with_wait() -> int:
    return concurrent.futures.wait([child()]).done.pop().result()


def with_as_completed() -> int:
    return next(concurrent.futures.as_completed([child()])).result()


def with_another_thread() -> int:
    found: list[int] = []
    thread = threading.Thread(target=lambda: found.append(child().result()))
    thread.start()
    thread.join()
    return found[0]


def with_a_callback() -> int:
    ended, future = threading.Event(), child()
    future.add_done_callback(lambda _: ended.set())
    ended.wait()
    return future.result()


def with_done() -> int:
    future = child()
    while not future.done():
        time.sleep(0.01)
    return future.result()


def with_short_waits() -> int:
    future = child()
    while True:
        try:
            return future.result(0.001)
        except TimeoutError:
            time.sleep(0.01)


async def with_await() -> int:
    return await child()


async def with_gather() -> int:
    return min(await asyncio.gather(child(), child()))


async def with_asyncio_wait() -> int:
    done, _ = await asyncio.wait([asyncio.wrap_future(child())])
    return done.pop().result()


def with_asyncio_run() -> int:
    return asyncio.run(asyncio.wait_for(with_await(), None))


WAYS: list[Callable[[], Any]] = [
    with_result, with_exception, with_wait, with_as_completed, with_another_thread, with_a_callback,
    with_done, with_short_waits, with_await, with_gather, with_asyncio_wait, with_asyncio_run,
]  # fmt: skip


def touch_and_sleep(begun: str) -> None:
    Path(begun).touch()
    time.sleep(600)


def wait_for_sleepers(folder: str, how: str) -> None:
    """Submit two tasks that sleep. `how` says how to wait for them."""
    client = isthmus.get_client()
    paths = [f"{folder}/{how} {n}" for n in range(2)]
    if how == "map":
        results = client.map(touch_and_sleep, paths, chunksize=1)
        time.sleep(600)
        list(results)
    futures = [client.submit(touch_and_sleep, path) for path in paths]
    try:
        for future in futures:
            future.result()
    except BaseException:
        # A task that is stopped may ignore it.
        if how != "ignore":
            raise


async def await_sleepers(folder: str) -> None:
    client = isthmus.get_client()
    await asyncio.gather(*[client.submit(touch_and_sleep, f"{folder}/await {n}") for n in range(2)])


def leave_running(gate: str, trace: str) -> None:
    isthmus.get_client().submit(touch_after, gate, trace)


def touch_after(gate: str, trace: str) -> None:
    while not Path(gate).exists():
        time.sleep(0.005)
    Path(trace).touch()
