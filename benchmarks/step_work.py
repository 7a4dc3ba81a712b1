"""The jobs of `benchmarks.steps`. Each returns the seconds that its steps have taken, as it has seen them."""

from __future__ import annotations

import time

import isthmus

from .work import add_one

DAY_SECONDS = 86_400


def chain(count: int) -> float:
    start, value = time.perf_counter(), 0
    for number in range(count):
        value = isthmus.step(str(number), add_one, value).result()
    if value != count:
        raise ValueError(f"{count} steps have given {value}")
    return time.perf_counter() - start


def interrupted_chain(count: int) -> float:
    seconds = chain(count)
    task = isthmus.get_task()
    if task is not None and task.attempt == 1:
        raise ConnectionError("the first attempt fails after its last step")
    return seconds


def sleeper(_: int) -> None:
    isthmus.sleep("a day", DAY_SECONDS)
