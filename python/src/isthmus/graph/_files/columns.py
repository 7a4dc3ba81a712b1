"""Finds the columns of a table that hold the sources, the targets and the weights.

The pairs start/end and from/to could also describe a period of time. So start/end counts only if the table
has no other column apart from the weights and a pandas index, and from/to yields to any other well-known
pair. Of three columns with unknown names, the first two are the ends if they share ids and the third has
different words. Without a header, a third column of words could hold the targets, as in `A pp B`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from .._notes import Note
from .limits import SHOWN_CHARACTERS, SHOWN_NAMES
from .unnamed_ends import are_doubtful, are_reversed, candidate, lack_an_end, other_end

#: Gives the first values of the column at a position.
FirstValues = Callable[[int], Iterable[Any]]

#: Names of columns that need no argument, as `_word` spells them.
_ENDS: Final = [
    ("source", "target"), ("src", "dst"), ("src", "dest"), ("src", "tgt"), ("src", "trg"), ("from", "to"),
    ("source", "destination"), ("origin", "destination"), ("start", "end"), ("follower", "followee"),
    ("parent", "child"), ("1", "2"),
]  # fmt: skip
_WEIGHTS: Final = ("weight", "weights")
#: pandas writes its index as a column without a name, or with one of these.
INDEX: Final = re.compile(r"|Unnamed: \d+|__index_level_\d+__")
#: Neo4j, Neptune and others write the type after the name.
_TYPE: Final = re.compile(
    r"(?<=.): ?(u?int(eger|\d*)|long|short|byte|float\d*|double|real|number|numeric|decimal|str(ing)?|"
    r"bool(ean)?)$",
    re.IGNORECASE,
)


class Columns(NamedTuple):
    """Positions in a table, from 0."""

    source: int
    target: int
    weight: int | None


@dataclass(frozen=True)
class Wanted:
    """The columns as the user has given them: by name, by position, or not at all."""

    source: str | int | None = None
    target: str | int | None = None
    weight: str | int | bool | None = None
    #: With False, it does not matter which end is the source.
    directed: bool | None = field(default=None, compare=False)

    def __post_init__(self) -> None:
        for role, given in (("source", self.source), ("target", self.target), ("weight", self.weight)):
            if given is None or isinstance(given, str) or (role == "weight" and given is False):
                continue
            if not isinstance(given, int) or isinstance(given, bool) or given < 0:
                raise TypeError(f"{role} is the name of a column or its position from 0, not {shown(given)}")
        if (self.source is None) != (self.target is None):
            raise TypeError("give both source= and target=, or neither")

    @property
    def names(self) -> list[str]:
        """Those that are given by name."""
        return [given for given in (self.source, self.target, self.weight) if isinstance(given, str)]


def shown(value: object) -> str:
    """A value of the user's, short enough for a message."""
    text = repr(value)
    return text if len(text) <= SHOWN_CHARACTERS else text[:SHOWN_CHARACTERS] + "…"


def untyped(name: str) -> str:
    """`weight:float` is "weight"."""
    return _TYPE.sub("", name.strip()).strip()


def _word(name: str) -> str:
    """`FromNodeId` is "from", and `node_1` is "1", but a bare number is no name."""
    name = re.sub(r"^.*:(START_ID|END_ID)(\(.*\))?$", r"\1", untyped(name))
    letters = re.sub(r"[\W_]", "", name.casefold())
    return "" if letters.isdigit() else re.sub(r"^(node|vertex|id)+|(node|vertex|id)+$", "", letters)


def positions(name: str, names: Sequence[str]) -> list[int]:
    """The columns with this name, or else with this name in another case or with a type."""
    exact = [place for place, other in enumerate(names) if other == name]
    folded = name.strip().casefold()
    alike = [place for place, other in enumerate(names) if other.strip().casefold() == folded]
    return exact or alike or [at for at, other in enumerate(names) if untyped(other).casefold() == folded]


def known_ends(names: Sequence[str]) -> tuple[int, int] | None:
    """The columns with names such as "source" and "target"."""
    words = [_word(name) for name in names]
    for source, target in _ENDS:
        if words.count(source) == words.count(target) == 1:
            return words.index(source), words.index(target)
    return None


def listed(names: Sequence[object]) -> str:
    """Names for a message."""
    return ", ".join(map(shown, names[:SHOWN_NAMES])) + (", …" if len(names) > SHOWN_NAMES else "")


def weight_name(wanted: Wanted, names: Sequence[str] | None, columns: Columns) -> str:
    """What the user or the table calls the weights."""
    if isinstance(wanted.weight, str):
        return wanted.weight
    return (untyped(names[columns.weight]) if names and columns.weight is not None else "") or "weight"


def position_of(role: str, given: str | int, names: Sequence[str] | None, width: int) -> int:
    """The column that an argument gives."""
    if isinstance(given, int):
        if given >= width:
            raise ValueError(f"{role}={given} is no column: there are {width}, and the first is 0")
        return given
    if names is None:
        raise ValueError(f"{role}={given!r} is a name, but the columns have none. Give a position, from 0")
    found = positions(given, names)
    if len(found) != 1:
        count = "several columns" if found else "no column"
        raise ValueError(f"{role}={given!r} names {count}. The columns are {listed(names)}")
    return found[0]


def choose(wanted: Wanted, names: Sequence[str] | None, width: int, first_values: FirstValues) -> Columns:
    """The columns of a table that has `names`, or none. Raises `ValueError` rather than guess."""
    weight = None
    if wanted.weight is None:
        found = [place for place, name in enumerate(names or ()) if _word(name) in _WEIGHTS]
        if len(found) > 1:
            raise ValueError("several columns are called weight. Choose one with weight=, by its position")
        weight = found[0] if found else None
    elif wanted.weight is not False:
        weight = position_of("weight", wanted.weight, names, width)
    if wanted.source is not None and wanted.target is not None:
        source = position_of("source", wanted.source, names, width)
        target = position_of("target", wanted.target, names, width)
        if wanted.weight is None and weight in (source, target):
            weight = None
    else:
        source, target = _ends(names, width, weight)
        if names is not None and (source, target) != known_ends(names):
            source, target = ends_by_position(names, (source, target), first_values)
    if len({source, target, weight}) < 3:
        raise ValueError("source, target and weight must be different columns")
    return Columns(source, target, weight)


def ends_by_position(
    names: Sequence[str], ends: tuple[int, int], first_values: FirstValues
) -> tuple[int, int]:
    """The two columns in the order that their names say. Raises `ValueError` if an end is missing."""
    first, second = (candidate(names[end], first_values(end)) for end in ends)
    if are_reversed([first.name, second.name]) and first.is_attribute == second.is_attribute:
        return ends[1], ends[0]
    # A table with only two columns has no other reading, so `doubted_ends` warns of it.
    if lack_an_end(first, second) and sum(not INDEX.fullmatch(name) for name in names) > 2:
        raise _unclear(names, other_end([first.name, second.name]))
    return ends


def doubted_ends(
    wanted: Wanted, names: Sequence[str] | None, columns: Columns, first_values: FirstValues, place: str = ""
) -> tuple[Note, ...]:
    """A warning, if a column that was chosen by its position may hold no nodes."""
    ends = columns.source, columns.target
    if not names or wanted.source is not None or ends == known_ends(names):
        return ()
    first, second = (candidate(names[end], first_values(end)) for end in ends)
    if not are_doubtful(first, second, wanted.directed is not False):
        return ()
    cause = (
        f"the edges are taken to lead from {shown(first.name)} to {shown(second.name)}, but one of these "
        "columns may hold no nodes, or their order may be the reverse. Name the ends with source= and target="
    )
    return (Note(cause, True, place),)


def _unclear(names: Sequence[str] | None, missing: str | None) -> ValueError:
    cause = (
        f"the header has no column {missing}" if missing else "it is not clear which columns hold the edges"
    )
    given = "" if names is None else f" The columns are {listed(names)}."
    return ValueError(f"{cause}.{given} Name them with source= and target=")


def _may_be_times(ends: tuple[int, int], names: Sequence[str], free: list[int]) -> bool:
    """Whether the well-known names may be those of a period, because other columns can hold the edges."""
    pair = [names[end].strip().casefold() for end in ends]
    others = [names[place] for place in free if place not in ends]
    if pair == ["start", "end"]:
        return bool(others)
    rival = known_ends([name for name in others if name.strip().casefold() not in {"start", "end"}])
    return pair == ["from", "to"] and rival is not None


def _ends(names: Sequence[str] | None, width: int, weight: int | None) -> tuple[int, int]:
    if names is None:
        free = [place for place in range(width) if place != weight][:2]
    else:
        free = [
            place
            for place, name in enumerate(names)
            if place != weight and _word(name) not in _WEIGHTS and not INDEX.fullmatch(name)
        ]
        if (known := known_ends(names)) and not _may_be_times(known, names, free):
            return known
    if len(free) == 2:
        return free[0], free[1]
    missing = other_end([names[place] for place in free]) if names else None
    if len(free) > 2 or missing:
        raise _unclear(names, missing)
    given = "" if names is None else f" The columns are {listed(names)}."
    raise ValueError(f"an edge needs a column of sources and one of targets.{given}".rstrip("."))
