"""Checks of arguments, which fail before any task is submitted."""

from __future__ import annotations

import math
import numbers
from typing import Any

import numpy as np


def integer(name: str, value: Any, least: int = 0, most: int = 2**63 - 1) -> int:
    """An integer within the bounds."""
    if isinstance(value, bool) or not isinstance(value, numbers.Integral):
        raise TypeError(f"{name} is an integer, not {value!r}")
    if not least <= int(value) <= most:
        raise ValueError(f"{name} is an integer from {least} to {most}, not {value!r}")
    return int(value)


def seed(value: Any) -> int:
    """A seed as the kernels take it."""
    return integer("seed", value, 0, 2**64 - 1)


def number(name: str, value: Any, most: float = math.inf) -> float:
    """A number from 0 to `most`."""
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"{name} is a number, not {value!r}")
    if not 0 <= float(value) <= most:
        bounds = "that is not negative" if most == math.inf else f"from 0 to {most:g}"
        raise ValueError(f"{name} is a number {bounds}, not {value!r}")
    return float(value)


def flag(name: str, value: Any) -> bool:
    """True or False. A text, such as the name of a column, would silently count as true."""
    if not isinstance(value, bool | np.bool_):
        raise TypeError(f"{name} is True or False, not {value!r}")
    return bool(value)


def choice(name: str, value: Any, *allowed: str) -> None:
    """One of some words."""
    if not isinstance(value, str) or value not in allowed:
        words = ", ".join(f'"{word}"' for word in allowed[:-1])
        raise ValueError(f'{name} is {words} or "{allowed[-1]}", not {value!r}')
