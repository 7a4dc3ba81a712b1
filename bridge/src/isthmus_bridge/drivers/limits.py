"""The limits of drivers."""

from __future__ import annotations

from typing import Final

SLOTS: Final = 8
"""How many drivers of one worker run at once. They mostly wait, but each may take some 100 MB."""
SLOTS_VARIABLE: Final = "ISTHMUS_DRIVER_SLOTS"
LOOK_SECONDS: Final = 0.2
"""How soon the start or the end of a driver is noticed."""
CLEAN_UP_SECONDS: Final = 60.0
"""How long the engine may take to remove what a driver has left. Importing and connecting take seconds."""
RESTART_SECONDS: Final = 2.0
"""The least time between two starts of a driver worker."""
STOP_SECONDS: Final = 5.0
"""A worker whose standard input has ended takes at most 2 s."""
REVOKED_AT_ONCE: Final = 1_000
"""The ids in one message to Celery's workers."""
DASK_TURN_SECONDS: Final = 0.5
"""How often a driver asks whether one with another version of its code has left Dask."""
