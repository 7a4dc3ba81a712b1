"""Names the columns of a table of edges that the graph does not use. All readers share this rule."""

from __future__ import annotations

import numbers
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

import pyarrow as pa

from .._notes import Note
from .columns import INDEX, Wanted, listed

#: A number as people type it, also with a currency or a unit.
_AMOUNT: Final = re.compile(
    r"[-+\u2212(]?[$€£¥]?\s?-?[.,]?\d[\d.,'\u2019\s]*([eE][+-]?\d+)?[A-Za-z%€$£/)]{0,4}"
)


def has_numbers(values: Iterable[Any]) -> bool:
    """Whether the first values of a column could be weights."""
    if isinstance(values, (pa.Array, pa.ChunkedArray)):
        if (
            pa.types.is_integer(values.type)
            or pa.types.is_floating(values.type)
            or pa.types.is_decimal(values.type)
        ):
            return True
        if values.type == pa.large_string():
            # An unused column of a file need not be UTF-8.
            values = [
                one.decode(errors="replace") for one in values.cast(pa.large_binary()).to_pylist() if one
            ]
        else:
            values = [] if pa.types.is_temporal(values.type) else values.to_pylist()
    return any(
        _AMOUNT.fullmatch(value.strip())
        if isinstance(value, str)
        else isinstance(value, numbers.Number) and not isinstance(value, bool)
        for value in values
    )


def unused_columns(
    names: Sequence[str | int],
    used: Iterable[int | None],
    wanted: Wanted,
    first_values: Callable[[int], Iterable[Any]],
    place: str = "",
    noun: str = "column",
) -> tuple[Note, ...]:
    """Numbers matter unless the user has decided on the weights. A column without a name has its position."""
    amounts: list[str | int] = []
    others: list[str | int] = []
    for at in sorted(set(range(len(names))).difference(used)):
        is_index = INDEX.fullmatch(str(names[at])) and (at == 0 or str(names[at]).startswith("__"))
        (amounts if not is_index and has_numbers(first_values(at)) else others).append(names[at] or at)

    def subject(some: list[str | int]) -> str:
        return f"the {noun}s {listed(some)} are" if some[1:] else f"the {noun} {listed(some)} is"

    notes = []
    if amounts and wanted.weight is None:
        advice = f"Say what the weights are, as with weight={amounts[0]!r}, or weight=False for none"
        notes.append(Note(f"{subject(amounts)} numeric, but not used. {advice}", True, place))
    elif amounts[1:] and isinstance(names[0], int) and wanted.source is None:
        advice = (
            'For lines of a node and its neighbours, pass format="adjlist"; for a matrix, format="matrix"; '
            "for one edge in each line, source=0 and target=1"
        )
        notes.append(Note(f"{subject(amounts)} numeric, but not used. {advice}", True, place))
    else:
        others = amounts + others
    if others:
        notes.append(Note(f"{subject(others)} not used", False, place))
    return tuple(notes)
