from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TypeVar

T = TypeVar("T")


class Animal:
    def __init__(self, name: str) -> None:
        self.name = name
        self.toys: set[str] = set()

    @classmethod
    def named(cls: type[T], name: str) -> T:  # noqa: PYI019
        return cls(name)


class Dog(Animal):
    pass


@dataclass(frozen=True)
class Pen:
    animals: list[Animal]
    light: Missing = None  # noqa: F821


@dataclass(frozen=True)
class Ticket:
    price: int


@dataclass(frozen=True)
class Pass(Ticket):
    days: int


class Gate:
    def count(self, end: int) -> Iterator[int]:
        yield from range(end)


def stamp(ticket: Ticket) -> Ticket:
    return ticket


def best(things: list[T], key: Callable[[T], int]) -> T:
    return max(things, key=key)


def show(what: Dog | dict[str, int] | tuple[int, int]) -> str:
    return str(what)


def find(names: list[str]) -> dict[str, Animal | Dog | None]:
    return {name: {"dog": Dog(name), "wrong": 1}.get(name) for name in names}


@contextlib.contextmanager
def visit(animal: Animal) -> Iterator[Animal]:
    yield animal
    animal.name += " again"
