"""What the name of a column says about its content. Swift's `EdgeListHeader` knows the same words."""

from __future__ import annotations

import re
from typing import Final, Literal

End = Literal["source", "target"]

_CERTAIN_ENDS: Final[dict[str, End]] = {
    "source": "source", "src": "source", "from": "source", "target": "target", "to": "target",
    "dst": "target", "dest": "target", "destination": "target", "tgt": "target", "trg": "target",
}  # fmt: skip
#: These do not fix the direction by themselves: `id,parent` leads from each node to its parent.
_LIKELY_ENDS: Final[dict[str, End]] = {
    "origin": "source", "start": "source", "follower": "source", "parent": "source", "end": "target",
    "followee": "target", "child": "target", "sink": "target",
}  # fmt: skip
_DETAILS: Final = {
    "since", "until", "date", "datetime", "timestamp", "ts", "year", "created", "updated", "at", "type",
    "kind", "label", "relation",
}  # fmt: skip
_AMOUNTS: Final = {"time", "count", "value", "score", "cost", "amount", "distance", "length", "duration"}


def _words(name: str) -> list[str]:
    """`FromNodeId` has the one word "from", and `weight:float` the one word "weight"."""
    untyped = name[:1] + name[1:].partition(":")[0]
    spaced = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", untyped).casefold()
    words = re.findall(r"[^\W\d_]+", spaced)
    bare = (re.sub(r"^(node|vertex|id)+|(node|vertex|id)+$", "", word) for word in words)
    return list(filter(None, bare))


def certain_end(name: str) -> End | None:
    """The end of the edges that a column such as `target` or `from_user` holds."""
    words = _words(name)
    return _CERTAIN_ENDS.get(words[0]) if words else None


def likely_end(name: str) -> End | None:
    """Like `certain_end`, but also for `parent` or `user_to`."""
    words = _words(name)
    ends = (_CERTAIN_ENDS.get(word) or _LIKELY_ENDS.get(word) for word in words[:1] + words[-1:])
    return next(filter(None, ends), None)


def is_weight(name: str) -> bool:
    """Whether the column is called weight."""
    return _words(name) in (["weight"], ["weights"])


def is_detail(name: str) -> bool:
    """Whether the column is an attribute that is no amount, and so holds no weights either."""
    return certain_end(name) is None and not _DETAILS.isdisjoint(_words(name)[-1:])


def is_attribute(name: str) -> bool:
    """Whether the column describes the edges, and so holds no nodes."""
    return is_detail(name) or (certain_end(name) is None and not _AMOUNTS.isdisjoint(_words(name)[-1:]))


def _begin_with_ends(names: list[str]) -> bool:
    return set(map(certain_end, names[:2])) == {"source", "target"}


def are_no_edge(names: list[str]) -> bool:
    """Whether these fields name columns, wherever they stand. `source,sink` alone may well be an edge."""
    return _begin_with_ends(names) or (any(map(is_weight, names)) and any(map(likely_end, names)))


def are_well_known(names: list[str]) -> bool:
    """Whether the names begin with those of the two ends, or are all well known and include an end."""
    if _begin_with_ends(names):
        return True
    are_known = all(likely_end(name) or is_weight(name) or is_attribute(name) for name in names)
    return are_known and any(map(likely_end, names))
