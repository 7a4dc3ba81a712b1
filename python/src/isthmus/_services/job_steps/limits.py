"""The limits of steps, with their reasons."""

from __future__ import annotations

from typing import Final

#: The scheduler's `stepArgumentBytesMax`. Arguments that do not fit into one call are sent in pieces.
ARGUMENT_BYTES_MAX: Final = 80 << 20
PIECE_BYTES: Final = 4 << 20
#: A job gives up its process after it has waited for so long. It then has to ask for all its steps again, so
#: it waits longer for each step that it has, about ten times as long as asking takes.
PATIENCE_SECONDS: Final = 1.0
PATIENCE_PER_STEP_SECONDS: Final = 1e-3
#: A job that keeps its process only for its cleanup code gets a warning if it waits for longer than this.
KEPT_WARNING_SECONDS: Final = 60.0
#: Such a job looks again whether it still has to, for at most this share of its time.
LOOKING_SHARE_MAX: Final = 0.05
#: A hash takes an object again each time that it occurs. Beyond this many objects it notes repeats instead,
#: because a graph of objects can have exponentially many paths.
EXPANDED_OBJECTS_MAX: Final = 20_000
