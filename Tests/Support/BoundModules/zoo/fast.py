"""Stands for a compiled module: only its stub has hints."""

from builtins import repr as describe
from inspect import iscoroutinefunction

__all__ = ["counts", "describe", "position", "read", "table", "text", "watch"]

counts = table = text = repr
position = [1, 2, 1].index


def watch(sink):
    return iscoroutinefunction(sink)


def read(*, raw=False):
    return b"a" if raw else "a"
