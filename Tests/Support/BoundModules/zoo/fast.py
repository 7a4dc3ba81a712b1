"""Stands for a compiled module: only its stub has hints."""

from builtins import repr as describe

__all__ = ["describe", "position", "read", "text"]

text = repr
position = [1, 2, 1].index


def read(*, raw=False):
    return b"a" if raw else "a"
