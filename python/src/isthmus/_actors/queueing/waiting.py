"""The calls of a pool that no member has yet."""

from __future__ import annotations

from collections import OrderedDict
from itertools import islice
from typing import Any, Final

#: The rank of a call without a priority. An even rank is that of the calls of a map.
USUAL_RANK: Final = 1


class Waiting:
    """The highest rank comes first, and within that the oldest call. Any thread may `add` one."""

    __slots__ = ("_lanes",)

    def __init__(self) -> None:
        self._lanes: dict[int, OrderedDict[Any, None]] = {USUAL_RANK: OrderedDict()}

    def __len__(self) -> int:
        lanes = self._lanes
        return len(lanes[USUAL_RANK]) if len(lanes) == 1 else sum(map(len, lanes.values()))

    def __contains__(self, call: Any) -> bool:
        return call in self._lanes.get(call.rank, ())

    def limited(self) -> int:
        """How many count for `max_waiting`. Those of a map are bounded by the map."""
        return sum([len(lane) for rank, lane in self._lanes.copy().items() if rank % 2])

    def front(self, count: int | None) -> list[Any]:
        """The first calls; all for None."""
        while True:
            try:
                if len(self._lanes) == 1:
                    return list(islice(self._lanes[USUAL_RANK], count))
                calls: list[Any] = []
                for rank in sorted(self._lanes, reverse=True):
                    calls += islice(self._lanes[rank], None if count is None else count - len(calls))
            except RuntimeError:
                # Another thread has added one at this moment.
                continue
            return calls

    def add(self, call: Any, *, is_first: bool = False) -> None:
        """Let a call wait behind the others of its rank, or before them."""
        lane = self._lanes.get(call.rank)
        if lane is None:
            lane = self._lanes.setdefault(call.rank, OrderedDict())
        lane[call] = None
        if is_first:
            lane.move_to_end(call, last=False)

    def discard(self, call: Any) -> None:
        """Remove a call if it waits."""
        if lane := self._lanes.get(call.rank):
            lane.pop(call, None)
