"""What clients of both languages tell each other about an actor."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from typing import Any

from isthmus_bridge.tasks import actors

from .._base.function_names import function_name
from .._base.limits import TASK_NAME_CHARACTERS_MAX
from ..options import SwiftFunction
from . import limits


@dataclass(frozen=True)
class About:
    """The option `actor_about`. Durable clusters store it, so readers ignore the keys that they lack."""

    is_swift: bool
    type: str
    #: None if they are not known.
    methods: tuple[str, ...] | None
    repeats_calls: bool
    #: Whether arguments are built from type hints. Swift encodes them differently then.
    uses_hints: bool = False
    #: For an actor with a name: the digest of what it was made from. Stored ones may lack it.
    version: str = ""
    #: Whether its calls may pass those that wait for their arguments.
    is_unordered: bool = False

    @property
    def text(self) -> str:
        """Its form in the protocol."""
        language = "swift" if self.is_swift else "python"
        facts = {
            "language": language,
            "type": self.type,
            "methods": self.methods,
            "repeat_calls": self.repeats_calls,
        }
        if self.uses_hints:
            facts["hints"] = True
        if self.version:
            facts["version"] = self.version
        if self.is_unordered:
            facts["unordered"] = True
        return json.dumps(facts, separators=(",", ":"))

    def fitting(self) -> About:
        """The same without the names of the methods, if its text is too long with them."""
        return self if len(self.text) <= limits.ABOUT_BYTES_MAX else replace(self, methods=None)


def about_constructor(constructor: Any, *, repeats_calls: bool, is_unordered: bool = False) -> About:
    """Describe the actor that a constructor will make."""
    if isinstance(constructor, SwiftFunction):
        return About(True, constructor.name, None, repeats_calls, is_unordered=is_unordered)
    kind = actors.class_of(constructor)
    methods = None if kind is None or hasattr(kind, "__getattr__") else tuple(actors.method_names(kind))
    name = function_name(constructor).rpartition("<locals>.")[2][:TASK_NAME_CHARACTERS_MAX]
    return About(False, name, methods, repeats_calls, is_unordered=is_unordered).fitting()


def read_about(text: str) -> About:
    """Raises `ValueError` unless a client has written this text."""
    try:
        facts = json.loads(text)
        methods = facts.get("methods")
        names = None if methods is None else tuple(map(str, methods))
        # The second is Swift's spelling. Both are in stored state.
        repeats = facts.get("repeat_calls", facts.get("repeat")) is True
        is_swift, uses_hints = facts["language"] == "swift", facts.get("hints") is True
        # The arguments of a Swift client cannot be compared with Python's.
        version = str(facts.get("version", "swift" if "repeat" in facts else ""))
        is_unordered = facts.get("unordered") is True
        return About(is_swift, str(facts["type"]), names, repeats, uses_hints, version, is_unordered)
    except (ValueError, TypeError, LookupError, AttributeError):
        raise ValueError(f"{text!r:.200} does not describe an actor") from None
