"""Reads the elements of a `map`. A slow input must not delay results that are ready."""

from __future__ import annotations

import time
from collections.abc import Iterator
from itertools import islice
from typing import Any

from . import limits


class Source:
    """The iterables of a `map`, and the elements that were read from them but not submitted."""

    def __init__(self, elements: Iterator[Any]) -> None:
        self._elements = elements
        self.drawn: list[Any] = []
        self.has_ended = False
        #: Whether the input is the bottleneck: most of the recent time was spent reading it.
        self.is_slow = False
        #: How many elements to read before the clock is checked.
        self._step = 1
        self._since = time.monotonic()
        self._reading = 0.0

    def read(self, length: int) -> None:
        """Add elements to `drawn` until there are `length` of them, but stop early if this takes long."""
        drawn = self.drawn
        begun = now = time.monotonic()
        while len(drawn) < length and now - begun < limits.CHUNK_SECONDS:
            step, before, last = min(self._step, length - len(drawn)), len(drawn), now
            # `extend` keeps the elements that it has read if the iterator raises an exception.
            drawn.extend(islice(self._elements, step))
            now = time.monotonic()
            self._measure(len(drawn) - before, now - last, now)
            if len(drawn) - before < step:
                self.has_ended = True
                return

    def take(self) -> list[Any]:
        """The elements that were read, which are now submitted."""
        drawn, self.drawn = self.drawn, []
        return drawn

    def _measure(self, count: int, seconds: float, now: float) -> None:
        each = max(seconds / max(count, 1), 1e-9)
        self._step = max(1, min(int(limits.CHUNK_SECONDS / 4 / each), 8 * self._step))
        self._reading += seconds
        passed = now - self._since
        self.is_slow = self._reading > passed / 2
        if passed > limits.INPUT_SECONDS:
            # Older measurements count less and less.
            self._reading /= 2
            self._since = now - passed / 2
