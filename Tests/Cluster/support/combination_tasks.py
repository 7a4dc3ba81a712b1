"""One piece of work in each form that a task can have. It notes each call in a file."""

from __future__ import annotations

import asyncio
import os
import time
from pathlib import Path


def _pauses(order):
    how, path = order.split(":")
    with open(path, "a") as file:
        file.write(f"{os.getppid()}\n")
    if how == "fails once" and len(calls(path)) == 1:
        raise KeyError("the first call")
    while how == "hangs" or (how == "meets" and len(calls(path)) < 3):
        yield 0.005


def calls(path):
    """The process of the worker of each call."""
    return [int(line) for line in Path(path).read_text().split()]


def work(order):
    for seconds in _pauses(order):
        time.sleep(seconds)
    return b"done"


async def work_async(order):
    for seconds in _pauses(order):
        await asyncio.sleep(seconds)
    return b"done"


def items(order):
    yield work(order)


async def items_async(order):
    yield await work_async(order)


class Worker:
    def work(self, order):
        return work(order)


class AsyncWorker:
    async def work(self, order):
        return await work_async(order)
