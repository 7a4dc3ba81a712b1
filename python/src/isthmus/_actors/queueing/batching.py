"""What a pool learns from its batches. benchmarks/reports/serving.md has what each rule gains."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sequence
from typing import Any, Final

#: Calls are expected for at most this share of the last batch's run time, and at most this long. Thirty
#: requests over HTTP take about half of that on a slow machine.
_EXPECTATION_SHARE: Final = 0.75
_EXPECTATION_SECONDS_MAX: Final = 0.015
#: After a batch has waited for its member, so many batches take turns. That spreads the programs that share
#: a pool over its members.
_BATCHES_IN_TURN: Final = 8
_TIMED_SIZE_MAX: Final = 4
#: The last times that are kept for each size. Their median ignores a cold start and an unusual input.
_TIMES_KEPT: Final = 5
#: One in so many small batches is formed the other way, so that both times stay known.
_TRIAL_INTERVAL: Final = 64


class Batching:
    """Threads count their calls here without a lock. A miscount only changes the size of a batch."""

    def __init__(self) -> None:
        #: By method and size: the seconds that batches have run, with the way to their member and back.
        self._times: dict[tuple[str, int], deque[float]] = {}
        self._timed: dict[str, int] = {}
        self._expected = self._unexpected = self._batches_in_turn = 0
        self.expects_until = -math.inf
        self._is_worth_waiting = False

    @property
    def prefers_last(self) -> bool:
        """The model of the member that had the last batch is still in the processor's caches."""
        return self._batches_in_turn == 0

    def expected_calls(self, now: float) -> int:
        """Callers that call again as soon as they have an answer would just miss their member's next batch.

        So after a batch, as many calls are expected for a moment, unless most calls have come unexpected.
        """
        return self._expected if self._is_worth_waiting and now < self.expects_until else 0

    def goes_alone(self, method: str, size: int) -> bool:
        """Whether the next call should go alone, although so many could form a batch.

        Many models take longer for two rows than for one row twice, because libraries of linear algebra
        rearrange the weights for a product of matrices. A few callers would be served more slowly than one.
        """
        if size == 1 or (together := self._median(method, size)) is None:
            return False
        alone = self._median(method, 1)
        is_faster = alone is not None and size * alone < together
        return is_faster != (self._timed[method] % _TRIAL_INTERVAL == 0)

    def _median(self, method: str, size: int) -> float | None:
        """None until most of the times are there."""
        known = sorted(self._times.get((method, size), ()))
        return known[len(known) // 2] if 2 * len(known) > _TIMES_KEPT else None

    def arrived(self, now: float) -> None:
        """A call of a batched method was made."""
        if now < self.expects_until and self._expected > 0:
            self._expected -= 1
        else:
            self._unexpected += 1

    def ended(self, callers: int, ran: float, waited: float, now: float) -> None:
        """A batch has run for so many seconds, after it had waited for its member."""
        self._expected = (self._expected if now < self.expects_until else 0) + callers
        seconds = min(ran * _EXPECTATION_SHARE, _EXPECTATION_SECONDS_MAX)
        self.expects_until = max(self.expects_until, now + seconds)
        # A lone request waits for nothing.
        self._is_worth_waiting = self._expected > 1 and 2 * self._unexpected < self._expected
        self._unexpected = 0
        self._batches_in_turn = _BATCHES_IN_TURN if 2 * waited > ran else max(self._batches_in_turn - 1, 0)

    def note_time(self, calls: Sequence[Any], seconds: float) -> None:
        """A batch that was alone in its member has taken so long."""
        if len(calls) <= _TIMED_SIZE_MAX and all(call.rows == 1 for call in calls):
            method = calls[0].kind.method
            self._timed[method] = self._timed.get(method, 0) + 1
            self._times.setdefault((method, len(calls)), deque(maxlen=_TIMES_KEPT)).append(seconds)
