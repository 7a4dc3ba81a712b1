"""A user's script, whose tasks are in the stored states. write_state.py runs it: `SCRIPT ADDRESS BATCH`.

It submits each call twice: once for a worker that is there, and once for a worker with the label `late=yes`.
test_stored_state.py knows the results. They must also hold for the states of earlier releases.
"""

import collections
import contextvars
import dataclasses
import enum
import functools
import operator
import sys
import threading
import typing
import weakref

import numpy as np

import isthmus
from isthmus import get_task

FACTOR = 3
LOCK, REENTRANT = threading.Lock(), threading.RLock()
UNIT = contextvars.ContextVar("unit", default="m")
T = typing.TypeVar("T")
Metres = typing.NewType("Metres", int)
Pair = collections.namedtuple("Pair", "left right")  # noqa: PYI024 - scripts use both forms


class Colour(enum.Enum):
    RED = 1
    BLUE = 2


class Size(typing.TypedDict):
    width: int


@dataclasses.dataclass
class Point(typing.Generic[T]):
    x: T
    y: T

    @functools.cached_property
    def norm(self):
        return (self.x**2 + self.y**2) ** 0.5


class Defaults:
    def __init__(self):
        self.known = 1

    def __getattr__(self, name):
        return name.upper()


class Rejected(ValueError):
    def __init__(self, item, *, code):
        super().__init__(f"{item} is rejected")
        self.code = code


def scaled(value):
    return value * FACTOR


def adder(amount):
    return lambda value: scaled(value) + amount


@functools.lru_cache(maxsize=32)
def fibonacci(number):
    return number if number < 2 else fibonacci(number - 1) + fibonacci(number - 2)


def guarded(length):
    with LOCK, REENTRANT:
        return f"{Metres(length)} {UNIT.get()}"


def moved(point, step):
    return Point(point.x + step, point.y + step)


def described(colour, pair, defaults, point, reference):
    return Size(width=pair.right), colour.name, defaults.known, defaults.other, reference() is point


def reject(item):
    raise Rejected(item, code=7)


def chatty():
    print("stored words")
    return get_task() is not None


@isthmus.task(retries=1)
def halved(value):
    return value / 2


def submit_all(tasks, earlier):
    """`earlier` is the future of a task that ends before the state is stored."""
    point = Point(0, 1)
    first = tasks.submit(scaled, earlier)
    tasks.submit(adder(4), first)
    tasks.submit(fibonacci, 20)
    tasks.submit(guarded, 5)
    second = tasks.submit(moved, point, step=3)
    tasks.submit(lambda each: each["point"].norm, {"point": second})
    tasks.submit(described, Colour.BLUE, Pair(1, 2), Defaults(), point, weakref.ref(point))
    tasks.submit(adder, 10)
    tasks.submit(operator.mul, np.arange(6).reshape(2, 3), 2)
    tasks.submit(np.sum, np.broadcast_to(np.arange(100), (100, 100)))
    failed = tasks.submit(reject, "plum")
    tasks.submit(scaled, failed)
    tasks.submit(chatty)
    tasks.submit(lambda value: halved(value), 9)
    tasks.submit(operator.add, tasks.put([1, 2]), [3])


if __name__ == "__main__":
    with isthmus.Client(sys.argv[1]) as client, client.detached(sys.argv[2]) as batch:
        power = batch.submit(pow, 2, 10)
        submit_all(batch, power)
        submit_all(batch.options(affinity={"late": "yes"}), power)
        # An array of this size is stored beside its pickle.
        large = batch.submit(np.full, 1 << 16, 7, np.uint8)
        batch.options(affinity={"late": "yes"}).submit(np.sum, large)
