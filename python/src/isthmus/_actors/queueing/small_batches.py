"""Times the smallest batches of a method, to find out whether its calls are faster alone.

Many models on a processor take longer for two rows than for one row twice, because libraries of linear
algebra rearrange the weights for a product of matrices. A few callers would then be served more slowly than
one.
"""

from __future__ import annotations

from collections import deque
from typing import Final

SIZE_MAX: Final = 4
#: The last times that are kept for each size. Their median ignores a cold start and an unusual input.
_TIMES_KEPT: Final = 5
#: One in so many small batches is formed the other way, so that both times stay known.
_TRIAL_INTERVAL: Final = 64


class SmallBatches:
    """The seconds that batches have run, with the way to their actor and back."""

    def __init__(self) -> None:
        self._times: dict[int, deque[float]] = {}
        self._ended = 0

    def note(self, size: int, seconds: float) -> None:
        """A batch of so many calls has ended. The size is at most `SIZE_MAX`."""
        self._times.setdefault(size, deque(maxlen=_TIMES_KEPT)).append(seconds)
        self._ended += 1

    def goes_alone(self, size: int) -> bool:
        """Whether the next call should go alone, although so many could form a batch."""
        if size == 1 or (together := self._median(size)) is None:
            return False
        alone = self._median(1)
        is_faster = alone is not None and size * alone < together
        return is_faster != (self._ended % _TRIAL_INTERVAL == 0)

    def _median(self, size: int) -> float | None:
        """None until most of the times are there."""
        known = sorted(self._times.get(size, ()))
        return known[len(known) // 2] if 2 * len(known) > _TIMES_KEPT else None
