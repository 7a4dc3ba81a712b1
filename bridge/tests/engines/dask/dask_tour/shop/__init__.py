"""The own code of the programs in this folder."""

import os
from pathlib import Path

import distributed

TAX = 19
STATE = {}


class OutOfStock(Exception):
    pass


class Item:
    def __init__(self, price):
        self.price = price


class Till:
    total = 0

    def add(self, item):
        self.total += item.price
        return Item(self.total)

    def ask(self, other):
        return other.add(Item(1)).result().price

    async def later(self):
        return TAX


class Opening(distributed.WorkerPlugin):
    def setup(self, worker):
        worker.sign, STATE["door"], self.finished = "open", "unlocked", 0

    def transition(self, key, start, finish, **_):
        self.finished += finish == "memory"


def taxed(block):
    return block + TAX


def refuse():
    raise OutOfStock("tea")


def surroundings():
    variables = [os.getenv(name) for name in ("REGION", "NEW", "GONE", "T")]
    return TAX, variables, Path("rate.txt").read_text().strip(), sorted(STATE)


def on_scheduler(dask_scheduler):
    return TAX, bool(dask_scheduler.workers)
