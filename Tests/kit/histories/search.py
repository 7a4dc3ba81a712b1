"""The search for a legal order that extends a partial order (Wing and Gong, with Lowe's memoisation).

Sets of operations are the bits of integers. Three reductions lose no order:
- An operation that only reads is placed as soon as it is legal.
- Unknown writes have no deadline, so they are placed only directly before an operation that needs them.
- Of two prefixes with the same operations and states, one that has used more unknown writes is dropped.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from .history import Operation, listing
from .models import REFUSED

STEPS_MAX = 1_000_000
"""Prefixes that one search may try: some tens of seconds, and less than 1 GB for 2,000 operations."""


class SearchTooLarge(Exception):
    """The search reached its bound, so the history is known to be neither good nor bad."""


def bits(mask: int) -> Iterator[int]:
    """The members of a set, the lowest first."""
    while mask:
        low = mask & -mask
        yield low.bit_length() - 1
        mask ^= low


def _is_new(seen: dict[Any, list[int]], place: Any, used: int) -> bool:
    others = seen.setdefault(place, [])
    for other in others:
        if not other & ~used:
            return False
    others.append(used)
    return True


@dataclass
class Search:
    """Orders all of `ops`, trying lower indices first, and any of `optional`.

    `optional` pairs each unknown write with the set that must precede it. `ready(done)` is the set that may
    come next. `strands(done, key, state)` says that the rest cannot be ordered if the key leaves that state.
    """

    ops: list[Operation]
    optional: list[tuple[Operation, int]]
    step: Callable[[Any, Operation], Any]
    ready: Callable[[int], int]
    strands: Callable[[int, Any, Any], bool] = lambda *_: False

    def run(self, steps_max: int, patience: int) -> str | None:
        """None if there is an order, otherwise where the longest prefix ends.

        An unknown write can cover up a wrong choice and be missed much later. So it is used only after the
        other choices for the last `patience` writes have failed.
        """
        ops, step = self.ops, self.step
        self.slots = {key: slot for slot, key in enumerate(dict.fromkeys(op.key for op in ops))}
        self.reads = sum(1 << index for index, op in enumerate(ops) if op.only_reads)
        self.steps_left = steps_max
        seen: dict[Any, list[int]] = {}
        longest = (-1, 0, 0, ())
        heap: list[Any] = [(0, 0, 0, (None,) * len(self.slots), 0, None)]
        while heap:
            rank, _, done, states, used, detours = heapq.heappop(heap)
            if detours is None:
                done, ready = self._place_reads(done, states)
                if done.bit_count() == len(ops):
                    return None
                if not _is_new(seen, (done, states), used):
                    continue
                if done.bit_count() > longest[0]:
                    longest = (done.bit_count(), done, ready, states)
                moves = [(i, states[self.slots[ops[i].key]], used) for i in bits(ready & ~self.reads)]
                detours = self._detours(done, ready, states, used) if self.optional else None
            elif (moves := next(detours, None)) is None:
                continue
            if detours:
                heapq.heappush(heap, (rank + patience, self._spend(), done, states, used, detours))
            for index, state, now_used in reversed(moves):
                op, now_done = ops[index], done | 1 << index
                slot, after = self.slots[op.key], step(state, op)
                if after is REFUSED or (
                    after != states[slot] and self.strands(now_done, op.key, states[slot])
                ):
                    continue
                for outcome in (after, state) if op.op == "lose" else (after,):
                    now = (*states[:slot], outcome, *states[slot + 1 :])
                    heapq.heappush(heap, (rank - 1, self._spend(), now_done, now, now_used, None))
        return self._describe(*longest[1:])

    def _spend(self) -> int:
        """A number that falls with each step, so that the newest prefix of a rank is tried first."""
        self.steps_left -= 1
        if self.steps_left < 0:
            raise SearchTooLarge(f"the search among {len(self.ops)} operations reached `steps_max`")
        return self.steps_left

    def _place_reads(self, done: int, states: tuple[Any, ...]) -> tuple[int, int]:
        refused = 0
        while untried := (ready := self.ready(done)) & self.reads & ~refused:
            for index in bits(untried):
                op = self.ops[index]
                if self.step(states[self.slots[op.key]], op) is REFUSED:
                    refused |= 1 << index
                else:
                    done |= 1 << index
        return done, ready

    def _detours(self, done: int, ready: int, states: tuple[Any, ...], used: int) -> Iterator[list[Any]]:
        """The moves that are legal after one unknown write, then those after two, and so on."""
        waiting: dict[Any, list[int]] = {}
        for index in bits(ready):
            op = self.ops[index]
            # An append is always legal, but what it leaves depends on what came before.
            if op.op == "append" or self.step(states[self.slots[op.key]], op) is REFUSED:
                waiting.setdefault(op.key, []).append(index)
        usable = [(1 << n, op) for n, (op, before) in enumerate(self.optional) if not before & ~done]
        layer = [(key, states[self.slots[key]], used) for key in waiting]
        seen = {(key, state): [used] for key, state, _ in layer}
        while layer:
            earlier, layer = layer, []
            for key, state, taken in earlier:
                # Of the writes with the same effect, the first stands for all.
                effects = {}
                for bit, op in usable:
                    if op.key == key and not taken & bit:
                        effects.setdefault((op.op, op.value, op.expected, op.amount), (bit, op))
                for bit, op in effects.values():
                    self._spend()
                    after = self.step(state, op)
                    if after is not REFUSED and _is_new(seen, (key, after), taken | bit):
                        layer.append((key, after, taken | bit))
            if layer:
                yield [(index, state, taken) for key, state, taken in layer for index in waiting[key]]

    def _describe(self, done: int, ready: int, states: tuple[Any, ...]) -> str:
        stuck = [self.ops[index] for index in bits(ready)][:8]
        held = {op.key: states[self.slots[op.key]] for op in stuck}
        writes = [self.ops[index] for index in bits(done & ~self.reads) if self.ops[index].key in held]
        title = f"the longest order has {done.bit_count()} of {len(self.ops)} operations and leaves {held}"
        text = listing(f"{title}; none of these can follow", stuck)
        return text + "\n" + listing("its latest writes", writes[-3:]) if writes else text
