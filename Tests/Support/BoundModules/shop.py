"""An ordinary typed module."""

from __future__ import annotations

import datetime as dt
import enum
import os
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, field
from fractions import Fraction
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, TypedDict, TypeVar

import pydantic
from money import Money

if TYPE_CHECKING:
    import numpy as np
    import pandas as pd
    from typing_extensions import Unpack

T = TypeVar("T")
Speed = Literal["standard", "next-day"]


class Wrapping(enum.Flag):
    NONE = 0
    PAPER = 1
    RIBBON = 2


@dataclass
class Line:
    """A product and how much of it."""

    product: str
    unit_price: Money
    quantity: int = 1
    note: str | None = "fragile"
    shelf: str | None = field(default_factory=lambda: "top")
    tags: set[str] = field(default_factory=set)
    id: uuid.UUID = field(default_factory=uuid.uuid4)


class Quote(pydantic.BaseModel, extra="allow"):
    total: Money = pydantic.Field(alias="Total", description="With taxes.")
    line: Line


class Address(TypedDict, total=False):
    city: str
    floor: int | None


class Window(NamedTuple):
    day: dt.date
    length: dt.timedelta


@dataclass
class Category:
    name: str
    parent: Category | None = None


@dataclass
class Page(Generic[T]):
    items: list[T]


@dataclass
class Card:
    number: str
    kind: Literal["card"] = "card"


@dataclass
class Voucher:
    number: str
    kind: Literal["voucher"] = "voucher"


class Codes(pydantic.RootModel[list[int]]):
    pass


Payment = Card | Voucher | int


class SoldOut(Exception):
    pass


def price(line: Line) -> Quote:
    """What a line costs.

    Raises `SoldOut`.
    """
    if line.quantity > 100:
        raise SoldOut(line.product)
    return Quote(Total=Money(line.unit_price.amount * line.quantity), line=line, clerk="Ann")


async def confirm(quote: Quote) -> Quote:
    return quote.model_copy()


def search(limit: int | None = 10, *, pages: int | None = len("abc"), speed: Speed = "standard") -> str:
    return f"{limit} {pages} {speed}"


def spread(a: int, b: int = len("ab"), /, c: float = 1, *rest: Path, **wrap: Wrapping) -> str:
    return f"{a} {b} {c} {[one.name for one in rest]} {[(name, one.value) for name, one in wrap.items()]}"


def deliver(to: Address, window: Window, size: tuple[int, float]) -> tuple[str, Window]:
    return f"{to} {size}", window._replace(day=window.day + window.length)


def label(**address: Unpack[Address]) -> str:
    return str(address)


def same(values: list[int | float | bool | str | bytes]) -> list[int | float | bool | str | bytes]:
    return values


def ancestors(category: Category) -> Page[Category]:
    return Page([category, *(ancestors(category.parent).items if category.parent else [])])


def pay(payments: list[Payment]) -> dict[str, Payment]:
    return {type(one).__name__: one for one in payments}


def describe(codes: Codes) -> dict[str, Any]:
    return {"sum": sum(codes.root)}


def weigh(stock: pd.DataFrame, weights: np.ndarray) -> np.ndarray:
    return stock["count"].to_numpy() * weights


def split(line: Line) -> Iterator[Money]:
    for _ in range(line.quantity):
        yield line.unit_price


async def count(end: int) -> AsyncIterator[int | None]:
    for number in range(end):
        yield number or None


def process() -> int:
    return os.getpid()


def share(line: Line, among=2) -> Fraction:
    return Fraction(line.quantity, among)


def apply(function: Callable[[int], int], values: list[int]) -> Iterator[int]:
    return map(function, values)


class Cart:
    """The lines of one customer."""

    def __init__(self, first: Line) -> None:
        self._lines = [first]

    def add(self, line: Line) -> None:
        self._lines.append(line)

    def products(self, after: Line) -> Iterator[str]:
        yield from (line.product for line in [after, *self._lines])

    @property
    def size(self) -> int:
        return sum(line.quantity for line in self._lines)


class Ledger:
    def __init__(self) -> None:
        self._entries = []

    def entries(self):
        return self._entries

    def __call__(self, line: Line) -> int:
        self._entries.append(line.product)
        return len(self._entries)


class Change(pydantic.BaseModel):
    quantity: int = 1
    speed: Speed = "standard"
    tags: list[str] = []
    note: str | None = None
    shelf: str | None = pydantic.Field("top")
    then: Change | None = None


def changed(change: Change) -> tuple[str, Change]:
    return change.model_dump_json(exclude_unset=True), change


class Shelf:
    def __init__(self) -> None:
        self.count = 0

    def stock(self) -> int:
        return self.count


class Clerk:
    def fill(self, shelves: list[Shelf]) -> None:
        for shelf in shelves:
            restock(shelf)


def restock(shelf: Shelf) -> None:
    shelf.count += 1
