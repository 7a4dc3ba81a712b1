"""Contenders take turns, because the speed of a machine changes. Answers are checked after each turn."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import numpy as np

from .models import BATCH_SIZE, Model

#: The rounding of a product of matrices depends on the size of the batch.
TOLERANCE = 1e-3
#: The different answers to each body. Keeping those costs a caller less than comparing numbers.
Answers = list[set[bytes]]
Name = TypeVar("Name")


@dataclass(frozen=True)
class Settings:
    """What the command line has chosen."""

    callers: list[int]
    turns: int
    seconds: float
    """Of one turn."""
    sides: list[str]
    waits: list[int]
    """The values of mosec's `max_wait_time` that are tried."""
    programs: Path
    """The folder of the Swift programs."""


@dataclass(frozen=True)
class Figures:
    """Calls a second, and the seconds that a call takes."""

    rate: float
    p50: float
    p99: float

    @staticmethod
    def of(latencies: list[float], seconds: float) -> Figures:
        if not latencies:
            return Figures(np.nan, np.nan, np.nan)
        ordered, count = sorted(latencies), len(latencies)
        return Figures(count / seconds, ordered[count // 2], ordered[count * 99 // 100])

    @staticmethod
    def median(turns: Iterable[Figures]) -> Figures:
        columns = zip(*((one.rate, one.p50, one.p99) for one in turns), strict=True)
        return Figures(*map(statistics.median, columns))


#: Runs so many callers for so many seconds. Each makes its next call when it has the answer to the last.
Contender = Callable[[int, float], tuple[Figures, Answers]]


class Checker:
    """Knows the right answers of a model."""

    def __init__(self, model: type[Model]) -> None:
        self._title = model.title
        self._expected = [np.frombuffer(one, np.float32) for one in model().many(model.bodies())]

    def check(self, name: object, answers: Answers) -> None:
        for number, (expected, found) in enumerate(zip(self._expected, answers, strict=True)):
            for answer in found:
                if len(answer) != expected.nbytes or not np.allclose(
                    np.frombuffer(answer, np.float32), expected, rtol=0, atol=TOLERANCE
                ):
                    raise SystemExit(f"{name} gave a wrong answer to request {number} of {self._title}")


def warm_up(contenders: Iterable[Contender], seconds: float) -> None:
    """Enough callers to reach each replica, with full batches."""
    for contender in contenders:
        contender(2 * BATCH_SIZE, seconds / 2)


def compare(
    contenders: Mapping[Name, Contender], checker: Checker, callers: int, turns: int, seconds: float
) -> dict[Name, Figures]:
    """The medians of the turns of each contender."""
    found: dict[Name, list[Figures]] = {name: [] for name in contenders}
    for _ in range(turns):
        for name, contender in contenders.items():
            figures, answers = contender(callers, seconds)
            checker.check(name, answers)
            found[name].append(figures)
    return {name: Figures.median(figures) for name, figures in found.items()}


def callers_in_words(count: int) -> str:
    return "1 caller" if count == 1 else f"{count} callers"
