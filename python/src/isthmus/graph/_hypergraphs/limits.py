"""How hypergraphs are read, and how work on them is divided."""

from __future__ import annotations

from typing import Final

#: The incidences that a task of the line graph visits at least: some 50 ms, against 1 ms for a task.
STEPS_PER_RANGE: Final = 1 << 22
#: Each task clears a counter for every edge, and one task joins the rows of all.
RANGES_MAX: Final = 128
