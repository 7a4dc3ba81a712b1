"""Writes a typed Python module for the functions of a Swift registry."""

from __future__ import annotations

from isthmus_bridge.bindings.from_swift.description import describe
from isthmus_bridge.bindings.from_swift.module import module_text

__all__ = ["generate"]


def generate(executable: str) -> str:
    """The text of the module. It depends only on the signatures.

    Raises `ValueError`, with a message for the user, if the executable does not describe itself.
    """
    return module_text(describe(executable))
