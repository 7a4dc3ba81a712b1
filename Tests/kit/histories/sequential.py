"""`sequential`: one legal order of all operations that keeps each client's order (Lamport).

The problem is NP-complete (Gibbons and Korach). So the orderings that every solution has are derived first; a
cycle among them refutes most bad histories, and they narrow the search for the others. Repeated values do not
change the verdict, but speed relies on unique ones. Operations of a client with equal times keep their order
in the history. If the writes took effect far from their order in real time, the search may reach its bound.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from graphlib import CycleError, TopologicalSorter
from itertools import accumulate, pairwise
from operator import or_
from typing import Any

from .history import Operation, by_key, listing
from .models import REGISTER, uses_text
from .search import STEPS_MAX, Search, SearchTooLarge, bits

GUESSES = ((0, 8), (0, 32), (4, 8), (4, 32), (16, 16), (64, 32))
"""Narrow searches to try first: by how many writes one may overtake real time, and the search's patience."""

GUESS_SHARE = 10
"""The bound is divided by this for each guess; one that needs more is unlikely to succeed."""

ANY = object()


def check_sequential(history: list[Operation], *, steps_max: int = STEPS_MAX) -> str | None:
    """None if the history is sequentially consistent. Real time only guides the search."""
    if uses_text(history):
        raise ValueError("a sequential history has integers as values")
    graph = _Graph(history)
    if fault := graph.saturate():
        return f"not sequentially consistent: {fault}"
    for slack, patience in GUESSES:
        with suppress(SearchTooLarge):
            if graph.guess(slack).run(steps_max // GUESS_SHARE, patience) is None:
                return None
    search = Search(
        graph.ops, graph.optional, REGISTER.step, partial(graph.ready, graph.before), graph.strands
    )
    fault = search.run(steps_max, len(history))
    return fault and f"not sequentially consistent: {fault}"


def _needs(op: Operation) -> Any:
    """The only state in which the operation has its result, or `ANY`."""
    if op.op == "get":
        return op.result
    if op.op == "cas" and op.result:
        return op.expected
    if op.op == "increment" and op.result != op.amount:
        return op.result - op.amount
    return None if op.op == "delete" and op.result is False else ANY


def _leaves(op: Operation) -> Any:
    return op.result if op.op == "increment" else op.value


def _split(ops: list[Operation]) -> tuple[list[Operation], list[Operation]]:
    """The operations of a key that certainly took effect, and those that may have."""
    certain = [op for op in ops if op.end is not None and op.op != "lose"]
    unsure = [op for op in ops if op.end is None or op.op == "lose"]
    if not any(op.op == "increment" for op in ops):
        writers = Counter(op.value for op in ops if not op.only_reads)
        sole = {op.value: op for op in unsure if op.value is not None and writers[op.value] == 1}
        for op in certain:  # The list grows, since a cas that was seen has seen another write.
            if seen := sole.pop(_needs(op), None):
                unsure.remove(seen)
                certain.append(seen._replace(result=True if seen.op == "cas" else None))
    return certain, unsure


class _Graph:
    """The operations that certainly took effect, and which of them must precede which."""

    def __init__(self, history: list[Operation]) -> None:
        keys = by_key(history)
        parts = [_split(REGISTER.simplify(ops)) for ops in keys.values()]
        place = {id(op): number for number, op in enumerate(history)}
        certain = [op for part, _ in parts for op in part]
        certain.sort(key=lambda op: (op.start, op.start if op.end is None else op.end, place.get(id(op), -1)))
        # A delete of each key stands for its initial state.
        self.ops = [Operation("delete", -math.inf, -math.inf, "none", key) for key in keys] + certain
        # For each operation: those directly before it, each with the read that proves it, if any.
        self.edges: dict[int, dict[int, int | None]] = {
            i: {i - 1: None} if i else {} for i in range(len(keys))
        }
        self.chains: dict[Any, int] = defaultdict(int)
        self.loose = (1 << len(keys)) - 1
        for index, op in enumerate(certain, len(keys)):
            self.edges[index] = {max(self.chains[op.client].bit_length(), len(keys)) - 1: None}
            if op.end is None:
                self.loose |= 1 << index
            else:
                self.chains[op.client] |= 1 << index
        self.initial = (1 << len(keys)) - 1
        unsure = sorted((op for _, part in parts for op in part), key=lambda op: (op.op != "lose", op.start))
        self.optional = [
            (Operation("delete", op.start, None, key=op.key), 0)
            if op.op == "lose"
            else (op, self._earlier(op))
            for op in unsure
        ]
        self.sources: dict[Any, dict[int, int]] = defaultdict(dict)

    def _earlier(self, op: Operation) -> int:
        own = bits(self.chains.get(op.client, 0))
        return self.initial | sum(1 << i for i in own if self.ops[i].start < op.start)

    def saturate(self) -> str | None:
        """Adds edges until no more follow. Returns a contradiction, if it meets one."""
        reads = list(self._reads())
        while True:
            if fault := self._close():
                return fault
            before, after = self.before, self.after
            new = []
            for read, place, writers, others in reads:
                sources = writers & ~after[read]
                for other in self._latest(others & before[read]):
                    sources &= ~before[other]
                self.sources[place][read] = sources
                if not sources:
                    found = [
                        read,
                        *self._latest(writers & before[read]),
                        *self._latest(others & before[read]),
                    ]
                    title = "the first of these saw a state that was never written, or not yet, or no longer"
                    return listing(
                        title, [self.ops[i] for i in dict.fromkeys(found) if not self.initial >> i & 1]
                    )
                if sources & sources - 1:
                    continue
                # Nothing that changes or contradicts the state lies between a read and its only source.
                write = sources.bit_length() - 1
                new += [(write, read, None)] * (not before[read] & sources)
                new += [
                    (i, write, read) for i in self._latest(others & before[read] & ~before[write] & ~sources)
                ]
                new += [(read, i, write) for i in self._earliest(others & after[write] & ~after[read])]
            if not new:
                return None
            for first, second, reason in new:
                self.edges[second].setdefault(first, reason)

    def _reads(self) -> Iterator[tuple[int, Any, int, int]]:
        """Each operation that needs a state which no optional write can make, with the key and that state,
        the writes that leave the state, and the operations that change or contradict it."""
        writers, keepers, definite, failed = (defaultdict(int) for _ in range(4))
        for index, op in enumerate(self.ops):
            if op.op == "cas" and op.only_reads:
                failed[op.key, op.expected] |= 1 << index
                continue
            definite[op.key] |= 1 << index
            if op.only_reads:
                keepers[op.key, _needs(op)] |= 1 << index
            else:
                writers[op.key, _leaves(op)] |= 1 << index
        possible = {(op.key, ANY if op.op == "increment" else op.value) for op, _ in self.optional}
        for index, op in enumerate(self.ops):
            place = (op.key, state := _needs(op))
            if (
                state is not ANY
                and place not in possible
                and (state is None or (op.key, ANY) not in possible)
            ):
                others = definite[op.key] & ~keepers[place] | failed[place]
                yield index, place, writers[place] & ~(1 << index), others & ~(1 << index)

    def _close(self) -> str | None:
        """Computes the transitive closure, or describes a cycle."""
        try:
            order = list(TopologicalSorter(self.edges).static_order())
        except CycleError as error:
            return self._describe(error.args[1])
        self.before, self.after = before, after = [0] * len(order), [0] * len(order)
        for second in order:
            for first in self.edges[second]:
                before[second] |= before[first] | 1 << first
        for second in reversed(order):
            for first in self.edges[second]:
                after[first] |= after[second] | 1 << second
        return None

    def _describe(self, cycle: list[int]) -> str:
        lines = []
        for (first, second), third in zip(pairwise(cycle), [*cycle[2:], cycle[1]], strict=True):
            reason = self.edges[second][first]
            clients = {self.ops[i].client for i in (first, second, third)}
            if reason is not None or self.edges[third][second] is not None or len(clients) > 1:
                lines.append(self._name(second) + ("" if reason is None else f", given {self._name(reason)}"))
        return listing(
            "each must follow the one above, and the first the last",
            lines or map(self._name, cycle[1:]),
        )

    def _name(self, index: int) -> str:
        op = self.ops[index]
        return f"the initial absence of {op.key!r}" if self.initial >> index & 1 else str(op)

    def _latest(self, mask: int) -> Iterator[int]:
        """Members such that each other one precedes one of them."""
        while mask:
            yield (index := mask.bit_length() - 1)
            mask &= ~(self.before[index] | 1 << index)

    def _earliest(self, mask: int) -> Iterator[int]:
        while mask:
            yield (index := (mask & -mask).bit_length() - 1)
            mask &= ~(self.after[index] | 1 << index)

    def guess(self, slack: int) -> Search:
        """A search in which a write overtakes only the last `slack` writes that ended before it began."""
        timed = sorted(
            (op.end, i) for i, op in enumerate(self.ops) if op.end is not None and not op.only_reads
        )
        first = list(accumulate((1 << i for _, i in timed), or_, initial=0))

        def ended(op: Operation) -> int:
            return 0 if op.only_reads else first[max(bisect_left(timed, (op.start,)) - slack, 0)]

        before = [mask | ended(op) for op, mask in zip(self.ops, self.before, strict=True)]
        optional = [(op, mask | ended(op)) for op, mask in self.optional]
        return Search(self.ops, optional, REGISTER.step, partial(self.ready, before), self.strands)

    def ready(self, before: list[int], done: int) -> int:
        """The operations whose predecessors are all done."""
        rest, found = ~done, 0
        for chain in self.chains.values():
            if (left := chain & rest) and not before[(head := left & -left).bit_length() - 1] & rest:
                found |= head
        for index in bits(self.loose & rest):
            if not before[index] & rest:
                found |= 1 << index
        return found

    def strands(self, done: int, key: Any, state: Any) -> bool:
        """Whether an operation still needs this state, and nothing is left that could restore it."""
        rest = ~done
        return any(
            rest >> read & 1 and not sources & rest for read, sources in self.sources[key, state].items()
        )
