"""Reads METIS, where line i has the neighbours of node i, and so each edge stands twice."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from ..._native.columns import column
from .._data import Counts, Floats
from .columns import shown
from .layout import NUMBER, Layout
from .numbering import Rows, values_of
from .sources import blocks
from .words import texts_of

_ADVICE: Final = 'If this is a list of edges and not METIS, pass format="table"'


class _Entries(NamedTuple):
    nodes: Counts
    neighbours: Counts
    weights: Floats
    lines: Counts


def _numbers(texts: list[bytes], lines: Counts, layout: Layout) -> tuple[Floats, Counts]:
    """All numbers in the lines, and the index of the line of each."""
    lists = pc.ascii_split_whitespace(texts_of(texts))
    words, owners = lists.flatten(), values_of(pc.list_parent_indices(lists))
    kept = np.flatnonzero(values_of(pc.binary_length(words)))
    words, owners = words.take(column(kept)), owners[kept]
    try:
        numbers = values_of(words.cast(pa.float64()))
        if np.isfinite(numbers).all():
            return numbers, owners
    except (pa.ArrowInvalid, UnicodeError):
        pass
    found = [word.decode(errors="replace") for word in words.view(pa.large_binary()).to_pylist()]
    is_bad = (
        not NUMBER.fullmatch(word) or "," in word or word.count(".") > 1 or np.isinf(float(word))
        for word in found
    )
    place = next(place for place, bad in enumerate(is_bad) if bad)
    raise layout.file.error(int(lines[owners[place]]), f"{shown(found[place])} is not a number")


def _entries(layout: Layout) -> Iterator[_Entries]:
    assert layout.sides is not None
    count, step = layout.sides[0], layout.width - 1
    line = node = 0
    for block in blocks(layout.file):
        texts = block.split(b"\n")[:-1]
        kept = [at for at, text in enumerate(texts) if line + at >= layout.skip and text.lstrip()[:1] != b"%"]
        lines = np.array(kept, np.int64) + (line + 1)
        numbers, owners = _numbers([texts[at] for at in kept], lines, layout)
        lengths = np.bincount(owners, minlength=len(kept))
        is_node = np.arange(node, node + len(kept)) < count
        if len(surplus := np.flatnonzero(~is_node & (lengths > 0))):
            cause = f"line {layout.skip} says that there are {count} nodes, but here is one more. {_ADVICE}"
            raise layout.file.error(int(lines[surplus[0]]), cause)
        if len(
            odd := np.flatnonzero(
                is_node & ((lengths < layout.leading) | ((lengths - layout.leading) % step > 0))
            )
        ):
            cause = f"{lengths[odd[0]]} numbers do not fit the format code in line {layout.skip}"
            raise layout.file.error(int(lines[odd[0]]), cause)
        columns = np.arange(len(numbers)) - (np.cumsum(lengths) - lengths)[owners] - layout.leading
        places = np.flatnonzero((columns >= 0) & (columns % step == 0))
        neighbours, owners = numbers[places], owners[places]
        if len(wrong := np.flatnonzero((neighbours < 1) | (neighbours > count) | (neighbours % 1 != 0))):
            cause = (
                f"the neighbour {neighbours[wrong[0]]:.15g} is not one of the nodes 1 to {count}. {_ADVICE}"
            )
            raise layout.file.error(int(lines[owners[wrong[0]]]), cause)
        weights = numbers[places + 1] if step == 2 else np.ones(len(places))
        yield _Entries(owners + (node + 1), neighbours.astype(np.int64), weights, lines[owners])
        line, node = line + len(texts), node + len(kept)


def _hashes(first: Counts, second: Counts, weights: Floats) -> NDArray[np.uint64]:
    mixed: NDArray[Any] = (first << 32 | second).view(np.uint64)
    for part in (np.uint64(0), (weights + 0.0).view(np.uint64), np.uint64(0)):
        mixed = (mixed ^ part) * np.uint64(0x9E3779B97F4A7C15)
        mixed ^= mixed >> np.uint64(32)
    return mixed


def _one_sided(layout: Layout) -> Exception:
    """The error for the first neighbour that does not name its node in turn."""
    nodes, neighbours, weights, lines = map(np.concatenate, zip(*_entries(layout), strict=True))
    wrong = np.flatnonzero(~np.isin(_hashes(nodes, neighbours, weights), _hashes(neighbours, nodes, weights)))
    if not len(wrong):
        return layout.file.error(None, "an edge stands more often in the line of one end than of the other")
    node, neighbour = nodes[wrong[0]], neighbours[wrong[0]]
    return layout.file.error(
        int(lines[wrong[0]]),
        f"node {node} has the neighbour {neighbour}, but {neighbour} does not have {node}"
        f"{' with the same weight' if layout.width == 3 else ''}. A line is missing or surplus, or the "
        f"file is cut off; an empty line is a node without edges. {_ADVICE}",
    )


def metis_rows(layout: Layout) -> Iterator[tuple[Rows, Callable[[int], int]]]:
    """Each edge once, in blocks, each with a function from a row to its line."""
    balance = entries = loops = 0
    for nodes, neighbours, weights, lines in _entries(layout):
        # The sums of hashes show whether both directions are there, without keeping any.
        balance += int(_hashes(nodes, neighbours, weights).sum()) - int(
            _hashes(neighbours, nodes, weights).sum()
        )
        entries, loops = entries + len(nodes), loops + int(np.count_nonzero(nodes == neighbours))
        kept = np.flatnonzero(nodes <= neighbours)
        used = None if layout.columns.weight is None else weights[kept]
        yield Rows(column(nodes[kept]), column(neighbours[kept]), used), lines[kept].item
    if balance % 2**64:
        raise _one_sided(layout)
    if layout.edge_count not in (entries / 2, (entries + loops) / 2):
        cause = (
            f"this says that there are {layout.edge_count} edges, but the file has {(entries + loops) // 2}"
        )
        raise layout.file.error(layout.skip, f"{cause}. {_ADVICE}")
