"""Shows what tasks have printed, where the user has no future from which to read it."""

from __future__ import annotations

import sys
from contextlib import suppress

import isthmus


def show_output(future: object) -> None:
    """Write the output of an ended task to the same streams of this process."""
    if not isinstance(future, isthmus.Future) or not future.done() or future.outcome is None:
        return
    output = future.output
    for text, stream in ((output.stdout, sys.stdout), (output.stderr, sys.stderr)):
        if text:
            # A closed or missing stream must not stop the work.
            with suppress(OSError, ValueError, AttributeError):
                stream.write(text)
                stream.flush()
