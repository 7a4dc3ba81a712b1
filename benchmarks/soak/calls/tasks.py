"""The tasks and actors. Each run logs a token that no other run has, and returns or raises it.

This module imports little, because an executor that is stopped in the middle of an import is replaced.
"""

from __future__ import annotations

import functools
import os
import pickle
import time
from pathlib import Path
from typing import Any

from ..records import Log

#: Bytes that can be checked, in one piece or as out-of-band buffers.
Ballast = bytes | list[Any]
Value = tuple[str, Ballast]
#: The folder of the logs, the key, the seconds to run, whether to raise and to print, the size of the
#: arguments and of the result, and the number of buffers.
Order = tuple[str, str, float, bool, bool, int, int, int]


class Planned(Exception):
    """The outcome of a call that is meant to raise. Its argument is the token."""


def _filled(word: str, size: int) -> bytes:
    return (word.encode() * (size // len(word) + 1))[:size]


def ballast(word: str, size: int, buffers: int) -> Ballast:
    """The word, repeated up to this size."""
    data = _filled(word, size)
    cuts = [size * part // max(buffers, 1) for part in range(buffers + 1)]
    return [pickle.PickleBuffer(data[cuts[part] : cuts[part + 1]]) for part in range(buffers)] or data


def is_intact(received: Ballast, word: str, size: int) -> bool:
    return (b"".join(received) if isinstance(received, list) else received) == _filled(word, size)


@functools.cache
def _log(folder: str) -> Log:
    # All executors append to one file, so it has their runs in the order in which they began.
    return Log(Path(folder), "runs")


def _begin(
    order: Order, argument: Ballast, source: Value | None, of_batch: dict[str, int] | None = None
) -> str:
    folder, key, _, _, prints, size, _, _ = order
    token = os.urandom(6).hex()
    _log(folder).write(
        "ran", key=key, at=time.monotonic(), token=token, pid=os.getpid(), input=source and source[0],
        is_intact=is_intact(argument, key, size), **(of_batch or {}),
    )  # fmt: skip
    if prints:
        print(key)
    return token


def _end(order: Order, token: str) -> Value:
    _, _, _, raises, _, _, size, buffers = order
    if raises:
        raise Planned(token)
    return token, ballast(token, size, buffers)


def task(order: Order, argument: Ballast, source: Value | None) -> Value:
    """Log this run with the token that it got from another call, and take some time."""
    token = _begin(order, argument, source)
    if seconds := order[2]:
        time.sleep(seconds)
    return _end(order, token)


async def coroutine(order: Order, argument: Ballast, source: Value | None) -> Value:
    token = _begin(order, argument, source)
    if seconds := order[2]:
        import asyncio

        await asyncio.sleep(seconds)
    return _end(order, token)


# The scheduler sends tasks as followers or in bundles only if their function is known to be short and to
# return little. So these two do not share the record of `task`.


def step(order: Order, argument: Ballast, source: Value | None) -> Value:
    return task(order, argument, source)


def chore(order: Order, argument: Ballast, source: Value | None) -> Value:
    return task(order, argument, source)


class Plain:
    def pid(self) -> int:
        return os.getpid()

    def call(self, order: Order, argument: Ballast, source: Value | None) -> Value:
        return task(order, argument, source)

    def batch(
        self, orders: list[Order], arguments: list[Ballast], sources: list[Value | None]
    ) -> list[Value]:
        about = {"batch": len(orders), "batch_raises": any(order[3] for order in orders)}
        tokens = [_begin(*call, about) for call in zip(orders, arguments, sources, strict=True)]
        time.sleep(max(order[2] for order in orders))
        return list(map(_end, orders, tokens))

    def hold(self, seconds: float) -> None:
        time.sleep(seconds)


class Asynchronous:
    def pid(self) -> int:
        return os.getpid()

    async def call(self, order: Order, argument: Ballast, source: Value | None) -> Value:
        return await coroutine(order, argument, source)
