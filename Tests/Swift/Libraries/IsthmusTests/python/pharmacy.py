"""What PluginTests.swift calls. The plugin makes its types during the build."""

from __future__ import annotations

import enum
import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

import isthmus

if TYPE_CHECKING:
    import numpy as np

#: The build cannot know this, and does not need to.
_PROCESS = os.getpid()


class Form(enum.Enum):
    PILL = "pill"
    SYRUP = "syrup"


@dataclass
class Dose:
    drug: str
    milligrams: float
    form: Form = Form.PILL


def prescribe(drug: str, kilograms: float, form: Form = Form.PILL) -> Dose:
    return Dose(drug, kilograms * 10, form)


def total(doses: list[Dose]) -> float:
    return sum(one.milligrams for one in doses)


def halves(dose: Dose) -> tuple[Dose, Dose]:
    half = Dose(dose.drug, dose.milligrams / 2, dose.form)
    return half, half


def order(amounts: dict[str, int]) -> list[str]:
    return list(amounts)


def days(count: int) -> Iterator[int]:
    yield from range(count)


def discard(dose: Dose) -> None:
    assert isinstance(dose, Dose)


class Labeller:
    def __init__(self, shop: str, size: int = 1) -> None:
        self._shop = shop * size

    def ready(self) -> str:
        return self._shop

    @isthmus.batched(8)
    def label(self, dose: list[Dose]) -> list[str]:
        return [f"{self._shop}: {one.drug} {one.form.name}" for one in dose]

    @isthmus.batched(8)
    def scale(self, dose: list[Dose], factor: float = 2.0, form: Form = Form.SYRUP) -> list[Dose]:
        return [Dose(one.drug, one.milligrams * factor, form) for one in dose]

    @isthmus.batched(8, columns=["words", "letter"])
    def count(self, words: list[list[str]], /, *, letter: list[str]) -> list[tuple[int, str]]:
        return [("".join(some).count(one), one) for some, one in zip(words, letter, strict=True)]

    def leaflet(self, drug: str) -> Iterator[Dose]:
        yield Dose(drug, 1)
        yield Dose(drug, 2)


class Scales:
    @isthmus.batched(8)
    def rows(self, grams: list[float]) -> np.ndarray:
        import numpy as np

        return np.array([[one, -one] for one in grams])

    @isthmus.batched(8)
    def sums(self, row: list[np.ndarray]) -> list[float]:
        return [abs(one).sum() for one in row]

    @isthmus.batched(8)
    def wide(self, row: list[np.ndarray], times: int) -> np.ndarray:
        import numpy as np

        return np.tile(np.stack(row), times)
