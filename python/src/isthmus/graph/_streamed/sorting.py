"""Sorts blocks of edges by their targets into stripes: a distribution sort whose tasks each fit a store.

A stripe has all repeats of its edges, so they can be removed. It also has all terms of its nodes' sums, in an
order that does not depend on the sizes of blocks.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from . import steps
from .limits import FAN_OUT_MAX, GROUP_SHARE, STRIPE_BLOCKS

if TYPE_CHECKING:
    from ...client import TaskView
    from ...future import Future
    from .._kernels.building import Repeats
    from .._tasks.progress import Bar


class _Pile(NamedTuple):
    """All edges that lead to a range of nodes."""

    nodes: range
    blocks: list[Future[steps.Block]]
    samples: list[Future[steps.Sample]]

    def add(self, view: TaskView, block: Future[steps.Block]) -> None:
        self.blocks.append(block)
        # At once, while the block is in memory.
        self.samples.append(view.options(priority=1).submit(steps.sample, block))


def _ranges(nodes: range, samples: list[steps.Sample], parts: int) -> list[range]:
    """Two or more ranges with about equally many edges."""
    filled = [sample for sample in samples if len(sample.targets)]
    targets = np.concatenate([sample.targets for sample in filled])
    shares = np.concatenate([np.full(len(sample.targets), float(sample.nbytes)) for sample in filled])
    order = targets.argsort(kind="stable")
    below = shares[order].cumsum()
    cuts = targets[order][below.searchsorted(below[-1] * np.arange(1, parts) / parts)]
    # If one node has most edges, it first becomes the beginning of a range, and then a range.
    bounds = sorted({nodes.start, nodes.stop, *np.maximum(cuts, nodes.start + 1).tolist()})
    return list(itertools.starmap(range, itertools.pairwise(bounds)))


def _groups(pile: _Pile, samples: list[steps.Sample], most: int) -> Iterator[list[Any]]:
    """Runs of blocks of at most so many bytes, unless one alone is larger."""
    group: list[Any] = []
    size = 0
    for block, sample in zip(pile.blocks, samples, strict=True):
        if group and size + sample.nbytes > most:
            yield group
            group, size = [], 0
        group.append(block)
        size += sample.nbytes
    yield group


class Sorter:
    """Sorts the edges of `count` nodes, in blocks of about `size` bytes, within stores of `room` bytes."""

    def __init__(self, view: TaskView, count: int, size: int, room: int, repeats: Repeats | None) -> None:
        self._view, self._count, self._size, self._repeats = view, count, size, repeats
        self._fan_out = min(max(int(room * GROUP_SHARE) // size, 2), FAN_OUT_MAX)
        #: What is left to sort. The last is next, so that small piles are finished while they are in memory.
        self._piles = [_Pile(range(count), [], [])]
        self._stripes: list[Future[steps.Stripe]] = []

    def add(self, block: Future[steps.Block]) -> None:
        """Add edges, before `stripes`."""
        self._piles[0].add(self._view, block)

    def stripes(self, bar: Bar) -> list[Future[steps.Stripe]]:
        """The stripes of all nodes in ascending order. Their tasks may still be running."""
        while self._piles:
            samples = [bar.result(sample) for sample in self._piles[-1].samples]
            pile, size = self._piles.pop(), sum(sample.nbytes for sample in samples)
            parts = min(-(-size // (STRIPE_BLOCKS * self._size)), self._fan_out)
            if parts > 1 and len(pile.nodes) > 1:
                self._divide(pile, samples, parts)
            else:
                group: Any = pile.blocks
                self._stripes.append(
                    self._view.submit(steps.stripe, group, pile.nodes, self._count, self._repeats)
                )
                bar.done += len(pile.nodes)
        return self._stripes

    def _divide(self, pile: _Pile, samples: list[steps.Sample], parts: int) -> None:
        smaller = [_Pile(nodes, [], []) for nodes in _ranges(pile.nodes, samples, parts)]
        self._piles += reversed(smaller)
        for group in _groups(pile, samples, self._fan_out * self._size):
            for one in smaller:
                one.add(self._view, self._view.submit(steps.selected, group, one.nodes))

    def cancel(self) -> None:
        """Stop all tasks."""
        for future in itertools.chain(self._stripes, *(pile.samples + pile.blocks for pile in self._piles)):
            future.cancel(running=True)
