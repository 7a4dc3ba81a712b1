"""Shows what tasks have printed, where the user has no future from which to read it."""

from __future__ import annotations

import isthmus


def show_output(future: object) -> None:
    """Write the output of an ended task to the same streams of this process, unless its client does."""
    if isinstance(future, isthmus.Future) and future.outcome is not None:
        isthmus.show_output(future)
