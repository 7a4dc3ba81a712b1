"""`strong` is linearizability, judged key by key (Herlihy and Wing). `weak` is Golab et al.'s Δ-atomicity.

Neither relies on unique values. Operations of different clients that only touch in time are concurrent.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from itertools import accumulate
from operator import or_

from .history import Operation, by_key
from .models import REGISTER, TEXT, Model, uses_text
from .search import STEPS_MAX, Search, SearchTooLarge, bits

PATIENCE = 8
"""Real time exposes a wrong choice within about as many writes as there are clients."""


def check_strong(
    history: list[Operation], model: Model | None = None, *, steps_max: int = STEPS_MAX
) -> str | None:
    """None if the history is linearizable. The model is `TEXT` for strings and `REGISTER` for integers."""
    return _check(history, model, None, steps_max, "is not linearizable")


def check_weak(history: list[Operation], max_staleness: float, *, steps_max: int = STEPS_MAX) -> str | None:
    """None if the history is linearizable when each get starts `max_staleness` seconds earlier."""
    if not max_staleness >= 0:
        raise ValueError(f"max_staleness must be at least 0, not {max_staleness}")
    return _check(history, None, max_staleness, steps_max, f"is not linearizable within {max_staleness} s")


def _check(
    history: list[Operation], model: Model | None, staleness: float | None, steps_max: int, verdict: str
) -> str | None:
    model = model or (TEXT if uses_text(history) else REGISTER)
    undecided = None
    for key, ops in by_key(history).items():
        try:
            if fault := _search(model.simplify(ops), model, staleness).run(steps_max, PATIENCE):
                return f"key {key!r} {verdict}: {fault}"
        except SearchTooLarge as error:
            undecided = error  # A fault of another key still decides.
    if undecided:
        raise undecided
    return None


def _search(history: list[Operation], model: Model, staleness: float | None) -> Search:
    ops = sorted((op for op in history if op.end is not None), key=lambda op: op.end)
    ends = [op.end for op in ops]

    def before(op: Operation) -> int:
        if op.op == "get" and staleness is not None:
            return (1 << bisect_left(ends, op.start - staleness)) - 1
        first = bisect_left(ends, op.start)
        touching = range(first, bisect_left(ends, math.nextafter(op.start, math.inf)))
        own = [i for i in touching if ops[i].client == op.client and ops[i].start < op.start]
        return (1 << first) - 1 | (0 if op.op == "lose" else sum(1 << i for i in own))

    befores = [before(op) for op in ops]
    # `started[n]` may come next once the first n operations are done, unless it waits for its own client.
    started = [0] * (len(ops) + 1)
    for index, mask in enumerate(befores):
        started[_leading(mask)] |= 1 << index
    started = list(accumulate(started, or_))
    tied = sum(1 << index for index, mask in enumerate(befores) if mask & mask + 1)

    def ready(done: int) -> int:
        found = started[_leading(done)] & ~done
        for index in bits(found & tied):
            if befores[index] & ~done:
                found ^= 1 << index
        return found

    unknown = sorted((op for op in history if op.end is None), key=lambda op: op.start)
    return Search(ops, [(op, before(op)) for op in unknown], model.step, ready)


def _leading(mask: int) -> int:
    """The lowest number that is not in the set."""
    return (~mask & mask + 1).bit_length() - 1
