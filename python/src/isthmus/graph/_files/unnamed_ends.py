"""Checks two columns that would be the ends of the edges only because no other columns are left."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any, Final, NamedTuple

import pyarrow as pa

from .column_names import End, certain_end, is_attribute, likely_end

_DATE: Final = re.compile(r"(\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?[-/.]\d\d?[-/.]\d{4})([ T].*)?")


class Candidate(NamedTuple):
    """A column, with its first values as texts."""

    name: str
    values: frozenset[str]
    #: Whether its name or its values show that it describes the edges.
    is_attribute: bool


def candidate(name: str, first_values: Iterable[Any]) -> Candidate:
    """The column with this name and these first values."""
    is_temporal = False
    if isinstance(first_values, (pa.Array, pa.ChunkedArray)):
        is_temporal = pa.types.is_temporal(first_values.type)
        first_values = first_values.to_pylist()
    values = frozenset(map(str, first_values))
    has_dates = 2 * sum(_DATE.fullmatch(value) is not None for value in values) > len(values)
    return Candidate(name, values, is_temporal or has_dates or is_attribute(name))


def are_reversed(names: Sequence[str]) -> bool:
    """Whether two names say that the targets come first, as `to_user,from_user` do."""
    return list(map(likely_end, names)) == ["target", "source"] and not any(map(is_attribute, names))


def other_end(names: Sequence[str]) -> End | None:
    """The end that no name mentions, if the other one is mentioned."""
    named = set(filter(None, map(likely_end, names)))
    if len(named) == 2 and any(map(is_attribute, names)):
        named = {end for name in names if not is_attribute(name) and (end := likely_end(name))}
    if len(named) != 1:
        return None
    return "target" if "source" in named else "source"


def lack_an_end(first: Candidate, second: Candidate) -> bool:
    """Whether one of the two is named as an end, and the other describes the edges."""
    has_named_end = bool(likely_end(first.name) or likely_end(second.name))
    # A pair of dates may be the two ends, but a date beside a named end describes the edge.
    return has_named_end and first.is_attribute != second.is_attribute


def are_doubtful(first: Candidate, second: Candidate, directed: bool) -> bool:
    """Whether one of the two may hold no nodes, or their order may be the reverse."""
    ends = certain_end(first.name), certain_end(second.name)
    if first.is_attribute != second.is_attribute or (ends[0] is not None and ends[0] == ends[1]):
        return True
    if directed and (ends[0] == "target" or ends[1] == "source"):
        return True
    names = first.name, second.name
    has_one_end = any(map(certain_end, names)) and other_end(names) is not None
    return has_one_end and first.values.isdisjoint(second.values)
