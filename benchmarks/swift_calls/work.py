"""What both Isthmus and the server call."""

from __future__ import annotations

from typing import Any


def add(a: int, b: int) -> int:
    return a + b


def double(array: Any) -> Any:
    return array * 2


class Adder:
    def add(self, a: int, b: int) -> int:
        return a + b
