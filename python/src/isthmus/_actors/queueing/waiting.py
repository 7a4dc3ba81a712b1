"""The calls of a pool that no member has yet."""

from __future__ import annotations

from collections import OrderedDict
from itertools import islice
from typing import Any, Final

#: The rank of a call without a priority. An even rank is that of the calls of a map.
USUAL_RANK: Final = 1


class Waiting(dict[Any, "OrderedDict[Any, None]"]):
    """The highest rank comes first, and within that the oldest call. Any thread may `add` one.

    It maps each call to the lane of its rank. As a dict, it is counted without running Python code.
    """

    def __init__(self) -> None:
        self._usual: OrderedDict[Any, None] = OrderedDict()
        self._lanes = {USUAL_RANK: self._usual}

    def limited(self) -> int:
        """How many count for `max_waiting`. Those of a map are bounded by the map."""
        return sum([len(lane) for rank, lane in self._lanes.copy().items() if rank % 2])

    def front(self, count: int | None) -> list[Any]:
        """The first calls; all for None."""
        while True:
            try:
                if len(self._usual) == len(self):
                    return list(islice(self._usual, count))
                calls: list[Any] = []
                for rank in sorted(self._lanes, reverse=True):
                    calls += islice(self._lanes[rank], None if count is None else count - len(calls))
            except RuntimeError:
                # Another thread has added one at this moment.
                continue
            return calls

    def add(self, call: Any, is_first: bool = False) -> None:
        """Let a call wait behind the others of its rank, or before them."""
        try:
            lane = self._lanes[call.rank]
        except KeyError:
            lane = self._lanes.setdefault(call.rank, OrderedDict())
        # No calls in these lines, so that neither an interrupt nor another thread finds them half done.
        self[call] = lane
        lane[call] = None
        if is_first:
            lane.move_to_end(call, last=False)

    def discard(self, *calls: Any) -> None:
        """Remove those of these calls that wait."""
        for call in calls:
            if call in self:
                del self[call][call], self[call]
