"""The tasks that find points by their ids. For an export, page/search.js does the same with a list."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from .._layers import Part
from . import limits, marks
from .index import Read
from .marks import Mark
from .world import World

#: An id, its place from the top left of the world, and its weight.
Entry = tuple[str, float, float, float]


def _lowered(ids: Any) -> Any:
    kind = ids.type.value_type if pa.types.is_dictionary(ids.type) else ids.type
    # Arrow spells other types in another way than a label does.
    is_alike = pa.types.is_integer(kind) or kind in (pa.string(), pa.large_string())
    texts = ids.cast(pa.large_string()) if is_alike else pa.array(marks.texts(ids), pa.large_string())
    return pc.utf8_lower(texts).fill_null("")


def _shown(part: Part) -> Any:
    return (part.x >= 0) & (part.x <= 1) & (part.y >= 0) & (part.y <= 1)


def best(found: Sequence[Mark]) -> list[Mark]:
    """Whole ids come first, then those that begin with the text; among equals, the largest points."""
    return sorted(found, key=lambda mark: (-mark["fit"], -mark["weight"]))[: limits.FOUND_MAX]


def find(reads: Sequence[Read], text: str, world: World) -> list[Mark]:
    """The `best` points whose ids contain the text, in upper or lower case."""
    found, text = [], pc.utf8_lower(text).as_py()
    for part in (part for read in reads for part in read.parts() if part.ids is not None):
        ids = _lowered(part.ids)
        places = np.flatnonzero(np.asarray(pc.match_substring(ids, text)) & _shown(part))
        ids = ids.take(places)
        fits = np.asarray(pc.starts_with(ids, text)).astype(int) + np.asarray(pc.equal(ids, text))
        order = np.lexsort((-marks.weights(part)[places], -fits))[: limits.FOUND_MAX]
        described = marks.described(part.take(places[order]), world)
        found += [{**mark, "fit": fit} for mark, fit in zip(described, fits[order].tolist(), strict=True)]
    return best(found)


def listed(read: Read, most: int, above: float) -> list[Entry]:
    """The `most` largest points with ids, as far as their weights are `above` that one."""
    found: list[Entry] = []
    for part in (part for part in read.parts() if part.ids is not None):
        weights = marks.weights(part)
        places = np.flatnonzero(_shown(part) & (weights > above) & np.asarray(part.ids.is_valid()))
        places = places[np.argsort(-weights[places], kind="stable")[:most]]
        # That is exact to a twentieth of a pixel at the deepest zoom of an export.
        across, down = (at.round(7).tolist() for at in (part.x[places], 1 - part.y[places]))
        found += zip(marks.texts(part.ids.take(places)), across, down, weights[places].tolist(), strict=True)
    return found
