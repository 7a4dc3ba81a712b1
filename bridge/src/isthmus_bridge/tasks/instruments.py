"""The instruments of `isthmus.metrics`. They are in the bridge, so that every worker can unpickle them.

Recording only appends to a list, which is atomic and needs no lock. The values are folded into a total when
the list is long, or when a report is due.
"""

from __future__ import annotations

import collections
import math
import os
import struct
import threading
from bisect import bisect_right
from contextvars import ContextVar
from datetime import timedelta
from time import perf_counter
from typing import TYPE_CHECKING, Any, Final, TypeAlias, TypeVar

from isthmus_bridge.base import limits
from isthmus_bridge.tasks.metric_reports import reporter

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Counter", "Gauge", "Histogram", "Instrument", "Labels", "Timer", "find"]

Labels: TypeAlias = tuple[tuple[str, str], ...]
T = TypeVar("T", bound="Instrument")

_OVERFLOW: Final = (("isthmus_overflow", "true"),)
_LARGEST: Final = limits.METRIC_VALUE_MAX
_SMALLEST: Final = -_LARGEST


class Instrument:
    """One series. It can be used by several threads, and a pickled one records where it is loaded."""

    def __init__(self, name: str, labels: Labels, bounds: tuple[float, ...]) -> None:
        self._name, self._labels, self._bounds = name, labels, bounds
        self._reset()

    def _reset(self) -> None:
        self._pending: list[Any] = []
        #: The length of `_pending` beyond which `_tend` is called: 0 until the reporter knows of the news.
        self._room = 0
        self._lock = threading.RLock()
        #: The kind and the numbers of the next update.
        self._total: list[Any] = []
        self._has_unusable_value = False

    def _note_unusable_value(self) -> None:
        """NaN, infinity and huge numbers would spoil the totals for good, so the scheduler only warns."""
        if not self._has_unusable_value:
            self._has_unusable_value = True
            reporter.changed.append(self._take_unusable_value)
            reporter.flush_soon()

    def _take_unusable_value(self) -> list[Any]:
        self._has_unusable_value = False
        return [self._name, dict(self._labels), "unusable", 0.0]

    def _fold(self, values: list[Any]) -> None:
        """Add at least one value to `_total`."""
        raise NotImplementedError

    def _fold_pending(self) -> None:
        values = self._pending.copy()
        del self._pending[: len(values)]
        if values:
            self._fold(values)

    def _tend(self) -> None:
        with self._lock:
            if self._room:
                self._fold_pending()
            else:
                reporter.changed.append(self._take)
                self._room = limits.METRIC_VALUES_PENDING_MAX
        reporter.flush_soon()

    def _take(self) -> list[Any] | None:
        with self._lock:
            # This comes first: a value that misses this update then announces the next one.
            self._room = 0
            self._fold_pending()
            total, self._total = self._total, []
        return [self._name, dict(self._labels), *total] if total else None

    def __reduce__(self) -> tuple[Any, ...]:
        return find, (type(self), self._name, self._labels, self._bounds)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._name!r} {dict(self._labels)}>"


class Counter(Instrument):
    """A total that only grows."""

    def add(self, amount: float = 1.0) -> None:
        """Add to the total. Raises `ValueError` for a negative amount."""
        amount = float(amount)
        if 0.0 <= amount <= _LARGEST:
            self._pending.append(amount)
            if len(self._pending) > self._room:
                self._tend()
        elif amount < 0:
            raise ValueError(
                f"a counter only grows, so {amount} cannot be added to {self._name}: use a gauge"
            )
        else:
            self._note_unusable_value()

    def _fold(self, values: list[float]) -> None:
        self._total = ["counter", sum(values + self._total[1:])]


class Gauge(Instrument):
    """A number that rises and falls."""

    def set(self, value: float) -> None:
        """Replace the number. Of several processes, the one that reports last wins."""
        value = float(value)
        if _SMALLEST <= value <= _LARGEST:
            self._pending.append(value)
            if len(self._pending) > self._room:
                self._tend()
        else:
            self._note_unusable_value()

    def add(self, amount: float = 1.0) -> None:
        """Change the number. The changes of all processes add up."""
        amount = float(amount)
        if _SMALLEST <= amount <= _LARGEST:
            self._pending.append((amount,))
            if len(self._pending) > self._room:
                self._tend()
        else:
            self._note_unusable_value()

    def _fold(self, values: list[float | tuple[float]]) -> None:
        kind, number = self._total or ("change", 0.0)
        for value in values:
            if isinstance(value, tuple):
                number += value[0]
            else:
                kind, number = "gauge", value
        self._total = [kind, number]


class Histogram(Instrument):
    """A distribution of values, which are counted in buckets."""

    def record(self, value: float) -> None:
        """Count one value."""
        value = float(value)
        if _SMALLEST <= value <= _LARGEST:
            self._pending.append(value)
            if len(self._pending) > self._room:
                self._tend()
        else:
            self._note_unusable_value()

    def _fold(self, values: list[float]) -> None:
        bounds = list(self._bounds)
        total, low, high, _, counts = self._total[1:6] or (
            0.0,
            math.inf,
            -math.inf,
            0,
            [0] * (len(bounds) + 1),
        )
        values.sort()
        start = 0
        for bucket, bound in enumerate((*bounds, math.inf)):
            end = bisect_right(values, bound, start)
            counts[bucket] += end - start
            start = end
        low, high = min(low, values[0]), max(high, values[-1])
        sketch = self._total[6] if self._total else collections.Counter()
        # The upper half of a float32 is the value with eight binary digits. This needs no loop in Python.
        sketch.update(struct.unpack(f">{2 * len(values)}H", struct.pack(f">{len(values)}f", *values))[::2])
        self._total = ["histogram", total + sum(values), low, high, bounds, counts, sketch]

    def _take(self) -> list[Any] | None:
        update = super()._take()
        if update is None:
            return None
        halves = update.pop()
        # Round to six digits as `QuantileSketch.swift` does, or to fewer if too many values are left.
        for step in (4, 8, 16, 32, 64):
            sketch = collections.Counter[int]()
            for half, count in halves.items():
                sketch[(half + step // 2) & -step] += count
            if len(sketch) <= limits.METRIC_SKETCH_VALUES_MAX:
                break
        values = [struct.unpack(">f", struct.pack(">Hxx", half))[0] for half in sketch]
        return [*update, values, list(sketch.values())]


#: The timers that this thread or asyncio task has entered, as a linked list of (timer, start, rest).
_entered: Final[ContextVar[Any]] = ContextVar("isthmus_timers", default=None)


class Timer(Histogram):
    """A histogram of seconds. As a context manager, it records how long its block takes."""

    def record(self, value: float | timedelta) -> None:
        """Count one duration."""
        super().record(value.total_seconds() if isinstance(value, timedelta) else value)

    def __enter__(self) -> Self:
        _entered.set((self, perf_counter(), _entered.get()))
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        entry = _entered.get()
        if entry is not None and entry[0] is self:
            # Like `record`, without its call and its checks.
            self._pending.append(perf_counter() - entry[1])
            _entered.set(entry[2])
            if len(self._pending) > self._room:
                self._tend()
            return
        # Generators leave their blocks in any order. One that ends in another thread is not counted.
        later = []
        while entry is not None and entry[0] is not self:
            later.append(entry[:2])
            entry = entry[2]
        if entry is not None:
            self.record(perf_counter() - entry[1])
            rest = entry[2]
            for timer, start in reversed(later):
                rest = (timer, start, rest)
            _entered.set(rest)


_series: Final[dict[tuple[type, str, Labels, tuple[float, ...]], Any]] = {}
_sizes: Final[dict[tuple[type, str, tuple[float, ...]], int]] = {}


def find(kind: type[T], name: str, labels: Labels, bounds: tuple[float, ...]) -> T:
    """The instrument of this process for a series. Beyond the limits, one for all further series."""
    if (kind, name, labels, bounds) not in _series:
        size = _sizes.get((kind, name, bounds), 0)
        if not size and len(_sizes) >= limits.METRIC_NAMES_MAX:
            name, labels, bounds = "", _OVERFLOW, ()
        elif size >= limits.METRIC_SERIES_PER_NAME_MAX or len(_series) >= limits.METRIC_SERIES_MAX:
            labels = _OVERFLOW
        if name:
            _sizes[kind, name, bounds] = size + 1
    key = kind, name, labels, bounds
    found: T = _series.get(key) or _series.setdefault(key, kind(name, labels, bounds))
    return found


def _forked() -> None:
    for instrument in _series.values():
        instrument._reset()


os.register_at_fork(after_in_child=_forked)
