"""Limits of building values from type hints."""

from typing import Final

CACHED_MAX: Final = 1024
"""Functions, and types, whose hints are remembered. More than a program calls in turn, and a bound for one
that makes classes without end."""

WRAPPERS_MAX: Final = 64
"""Decorators that are looked through. A proxy that has every attribute would lead on for ever."""

NESTING_MAX: Final = 32
"""Aliases inside each other. A generic one can expand without end."""

CHOICES_SHOWN_MAX: Final = 20
"""Fields or members in an error message."""

BATCH_SIZE_MAX: Final = 65_536
"""The calls of one batch, as the pools of both clients allow."""
