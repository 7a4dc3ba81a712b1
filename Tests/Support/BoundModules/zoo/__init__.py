"""A package with state, classes, re-exports and a stub."""

from zoo._animals import *  # noqa: F403

greeting = "hello"


def greet(whom: str) -> str:
    return f"{greeting} {whom}"
