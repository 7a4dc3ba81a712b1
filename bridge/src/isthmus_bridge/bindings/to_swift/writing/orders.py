"""Chooses the overloads in which dictionary literals keep their order."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from typing import Final

from isthmus_bridge.bindings.to_swift import mappings
from isthmus_bridge.bindings.to_swift.reading.annotations import within
from isthmus_bridge.bindings.to_swift.reading.callables import Input
from isthmus_bridge.bindings.to_swift.writing.registry import is_value
from isthmus_bridge.values.hints.builders import MAPPINGS
from isthmus_bridge.values.hints.forms import ANY, UNION, Hint

_TEXT: Final = "Swift.StringProtocol & Sendable"
KEY: Final = "_Key"
GENERIC_KEY: Final = f"{KEY}: {_TEXT}"


@dataclasses.dataclass
class Order:
    """How one overload differs from the one that takes each mapping as a `Dictionary`.

    Its key type is generic. Otherwise Swift 6.3 takes even a disfavoured `Dictionary` for a labelled literal.
    Swift cannot infer that type from arguments that are left out, so only a call with a literal gets here.
    """

    keys: dict[str, str] = dataclasses.field(default_factory=dict)
    """The parameters that take `KeyValuePairs`, and the Swift type of the keys of each."""
    left_out: Sequence[str] = ()
    """The parameters that it lacks."""

    @property
    def generics(self) -> list[str]:
        """The generic parameters that it must declare."""
        return [GENERIC_KEY] * (KEY in self.keys.values())


def ordered_mapping(one: Input) -> Hint | None:
    """The mapping with texts as keys that a dictionary literal stands for, if the parameter has one."""
    if one.hint is None or one.is_variadic:
        return None
    hint = one.hint.without_none()
    # The enum of a union with objects keeps the order itself.
    is_union = hint.origin == UNION and is_value(hint, is_result=False) and not mappings.simple(hint)
    found = [each for each in (hint.args if is_union else [hint]) if each.origin in MAPPINGS]
    return found[0] if len(found) == 1 and found[0].arg(0) == Hint(str) else None


def orders(inputs: Sequence[Input]) -> Iterator[Order]:
    """One overload, or two if a mapping that may hold objects may be left out, and so permit a task."""
    found = [(one, hint) for one in inputs if (hint := ordered_mapping(one))]
    names = [one.name for one, _ in found]
    if all(one.is_required and not (one.hint or ANY).is_optional for one, _ in found):
        yield Order(dict.fromkeys(names, f"some {_TEXT}"))
        return
    with_objects = [one for one, hint in found if ANY in within(hint) or not is_value(hint, is_result=False)]
    if not with_objects or any(one.is_required for one in with_objects):
        yield Order(dict.fromkeys(names, KEY))
        return
    left_out = [one.name for one in with_objects]
    if others := [name for name in names if name not in left_out]:
        yield Order(dict.fromkeys(others, KEY), left_out)
    yield Order({name: KEY if name in left_out else "String" for name in names})
