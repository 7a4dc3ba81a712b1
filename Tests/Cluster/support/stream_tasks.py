"""Generators for the tests of streams."""

from __future__ import annotations

import asyncio
import itertools
import os
import time
from pathlib import Path

import isthmus


def numbers(count):
    yield from range(count)
    return "done"


async def async_numbers(count):
    for number in range(count):
        yield number


def then_error(count):
    yield from range(count)
    raise KeyError("no more")


async def async_then_error(count):
    for number in range(count):
        yield number
    raise KeyError("no more")


def then_sleep(count, marker):
    try:
        yield from range(count)
        time.sleep(600)
    finally:
        Path(marker).touch()


async def async_then_sleep(count, marker):
    try:
        for number in range(count):
            yield number
        await asyncio.sleep(600)
    finally:
        await asyncio.sleep(0)
        Path(marker).touch()


def endless(size, marker):
    """The file gets the number of items that were made."""
    count = 0
    try:
        for count in itertools.count(1):
            yield count, bytes(size)
    finally:
        Path(f"{marker}.new").write_text(str(count))
        os.rename(f"{marker}.new", marker)


async def async_endless(size, marker):
    items = endless(size, marker)
    try:
        for item in items:
            yield item
    finally:
        items.close()


def arrays(sizes):
    # Not at the top, because most executors that import this module make no array.
    import numpy as np

    for number, size in enumerate(sizes):
        yield np.full(size, number, np.uint8)


def noting_process(count, path):
    path.write_text(str(os.getpid()))
    yield from range(count)


def with_process(count):
    for number in range(count):
        yield number, os.getpid()


def fails_once(count):
    for number in range(count):
        if number == count // 2 and isthmus.get_task().attempt == 1:
            raise KeyError("once")
        yield number


def twice(first, second):
    if isthmus.get_task().attempt == 1:
        yield from first
        raise KeyError("once")
    yield from second


async def async_twice(first, second):
    for item in twice(first, second):
        yield item


def doubled(count):
    for number in isthmus.get_client().stream(numbers, count):
        yield 2 * number


class Dispenser:
    last = 0

    def take(self, count):
        for _ in range(count):
            self.last += 1
            yield self.last
