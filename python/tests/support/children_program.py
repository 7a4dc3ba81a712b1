"""A script whose tasks give its functions and classes to children of `multiprocessing`."""

import dataclasses
import enum
import functools
import multiprocessing
import os
import pickle
import sqlite3
import sys
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

import isthmus

FACTOR = 3
DATABASE = None


class Colour(enum.Enum):
    RED = 1


class Pair(NamedTuple):
    number: int
    colour: Colour


class Refused(Exception):
    pass


@dataclasses.dataclass
class Row:
    number: int

    def looked_up(self):
        return Row(DATABASE.execute("select ? * ?", (self.number, FACTOR)).fetchone()[0])


def connect(factor):
    global DATABASE, FACTOR
    DATABASE, FACTOR = sqlite3.connect(":memory:"), factor


@functools.cache
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)


@isthmus.task
def decorated(n):
    return n * FACTOR


def refuse(n):
    raise Refused(Pair(n, Colour.RED))


def in_grandchild(pair):
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.apply(Pair._replace, [pair], {"number": 2})


def answer(inbox, outbox):
    outbox.send((inbox.get() == Row(1), os.getenv("TURN")))


def use_a_pool(method):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method), connect, [5]) as pool:
        assert list(pool.map(Row.looked_up, [Row(1), Row(2)])) == [Row(5), Row(10)]
        assert pool.submit(Row(3).looked_up).result() == Row(15)
        assert pool.submit(lambda: (method, FACTOR)).result() == (method, 5)
        assert pool.submit(fibonacci, 50).result() == 12586269025
        error = pool.submit(refuse, 1).exception()
        assert (type(error), type(error.args[0]), error.args[0].colour) == (Refused, Pair, Colour.RED)
        if method == "spawn":
            assert pool.submit(decorated, 2).result() == 10
            assert pool.submit(in_grandchild, Pair(1, Colour.RED)).result() == (2, Colour.RED)
            assert "in a child process" in str(pool.submit(isthmus.current).exception())
    return FACTOR, DATABASE


def use_a_process(method, turn):
    os.environ["TURN"] = turn
    context = multiprocessing.get_context(method)
    inbox, (here, there) = context.SimpleQueue(), context.Pipe()
    inbox.put(Row(1))
    child = context.Process(target=answer, args=(inbox, there))
    child.start()
    there.close()
    child.join()
    return here.recv()


def inherit(_rank=None):
    connect(7)
    with multiprocessing.get_context("fork").Pool(1) as pool:
        found = pool.map(Row.looked_up, [Row(1)])
    try:
        multiprocessing.get_context("spawn").Process(target=Row(1).looked_up).start()
    except pickle.PicklingError as error:
        return found[0].number, "Row is sent" in str(error) and "sqlite3.Connection" in str(error)


if __name__ == "__main__":
    with isthmus.Client(slots=1) as client:
        if "everywhere" in sys.argv:
            assert client.gang(inherit, size=1) == [(7, True)]
        for method in ("fork", "spawn", "forkserver"):
            assert client.submit(use_a_pool, method).result() == (3, None)
            assert client.submit(use_a_process, method, method).result() == (True, method)
        if "everywhere" in sys.argv:
            in_thread = client.options(mode="thread", concurrency=2)
            assert in_thread.submit(use_a_pool, "forkserver").result() == (3, None)
        assert client.submit(inherit).result() == (7, True)
