"""What both Isthmus and the server call."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


@dataclass
class Line:
    product: str
    quantity: int
    price: float


def reverse(lines: list[Line]) -> list[Line]:
    return lines[::-1]


def add(a: int, b: int) -> int:
    return a + b


def double(array: Any) -> Any:
    return array * 2


class Adder:
    def add(self, a: int, b: int) -> int:
        return a + b
