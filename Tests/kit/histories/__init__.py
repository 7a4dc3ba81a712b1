"""Checkers that judge a recorded history of a cache, one for each consistency level.

Each returns None if the history keeps the promise, and otherwise a text that names the operations at fault.
`history.py` describes the format. In Tests, `python -m kit.histories LEVEL FILE` prints a verdict.
"""

from .eventual import check_eventual
from .fills import check_fills
from .history import Operation, parse, read
from .linearizable import check_strong, check_weak
from .models import REGISTER, TEXT, Model
from .search import SearchTooLarge
from .sequential import check_sequential

__all__ = [
    "REGISTER",
    "TEXT",
    "Model",
    "Operation",
    "SearchTooLarge",
    "check_eventual",
    "check_fills",
    "check_sequential",
    "check_strong",
    "check_weak",
    "parse",
    "read",
]
