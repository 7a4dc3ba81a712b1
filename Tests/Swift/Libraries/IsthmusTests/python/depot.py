"""What the tests of typed calls and pools run."""

import os
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import isthmus


@dataclass
class Invoice:
    order: int
    total: float


@dataclass
class Label:
    text: str
    batch: int


@dataclass
class Note:
    text: str
    path: str


def restock(invoices: list[Invoice], is_marked: bool) -> list[Invoice]:
    if is_marked:
        vars(invoices[-1])["mark"] = 1
    return invoices


def marks(invoices: list[Invoice]) -> int:
    return sum(hasattr(one, "mark") for one in invoices)


def write(note: Note) -> None:
    Path(note.path).write_text(note.text)


def invoice(order: int, price: float = 2.5) -> Invoice:
    return Invoice(order, order * price)


def revenue(invoices: list[Invoice], discount: float) -> float:
    return sum(one.total for one in invoices) - discount


def note(invoice: Invoice, path: str) -> None:
    Path(path).write_text(str(invoice.order))


def succeed_at(attempt: int) -> int:
    if isthmus.get_task().attempt < attempt:
        raise ConnectionError("not yet")
    return attempt


def lines(count: int) -> Iterator[Invoice]:
    for order in range(count):
        yield invoice(order)


def greeting() -> str:
    return Path(__file__).with_name("greeting.txt").read_text().strip()


def cluster_process() -> int:
    return os.getppid()


class Classifier:
    def __init__(self, weights: str, size: int = 0) -> None:
        if weights == "missing":
            raise FileNotFoundError(weights)
        self._weights = weights
        self._size = size

    def version(self) -> str:
        return self._weights

    def hold(self, began: str, gate: str) -> None:
        Path(began).touch()
        while not os.path.exists(gate):
            time.sleep(0.002)

    @isthmus.batched(4)
    def classify(self, invoice: list[Invoice]) -> list[Label]:
        return [Label(f"{self._weights}:{10 // one.order}", len(invoice)) for one in invoice]

    @isthmus.batched(8, columns=["text", "suffix"])
    def cut(self, text: list[str], suffix: list[str], length: int = 2) -> list[Label]:
        return [Label(one[:length] + end, len(text)) for one, end in zip(text, suffix, strict=True)]

    @isthmus.batched(8, columns=["text"])
    def choose(self, labels: list[str], text: list[str], ends: tuple[str, ...] = ()) -> list[Label]:
        return [Label(labels[len(one) % len(labels)] + "".join(ends), len(text)) for one in text]

    def spell(self, text: str) -> Iterator[str]:
        yield from text


class Ruler:
    @isthmus.batched(4)
    def measure(self, text: list[str]) -> list[int]:
        return [len(one) for one in text]
