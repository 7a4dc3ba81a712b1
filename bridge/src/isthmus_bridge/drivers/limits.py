"""The limits of drivers."""

from __future__ import annotations

from typing import Final

SLOTS: Final = 8
"""How many drivers of one worker run at once. They mostly wait, but each may take some 100 MB."""
SLOTS_VARIABLE: Final = "ISTHMUS_DRIVER_SLOTS"
LOOK_SECONDS: Final = 0.2
"""How soon the start or the end of a driver is noticed."""
FOLDER_LOOK_SECONDS: Final = 1.0
FOLDER_LOOK_SHARE: Final = 0.02
"""An actor looks for changed files after each call, for those seconds in all plus this share of its life."""
CLEAN_UP_SECONDS: Final = 60.0
"""How long the engine may take to remove what a driver has left. Importing and connecting take seconds."""
RESTART_SECONDS: Final = 2.0
"""The least time between two starts of a driver worker."""
STOP_SECONDS: Final = 5.0
"""A worker whose standard input has ended takes at most 2 s, unless its executors are slow to exit."""
REVOKED_AT_ONCE: Final = 1_000
"""The ids in one message to Celery's workers."""
DASK_FILES_BYTES_MAX: Final = 256 << 20
"""What a driver sends of its folders to Dask, whose scheduler holds it. A client can send far less."""
IDLE_SECONDS: Final = 60
"""The folder of a driver stays at least so long without a user. What it has deployed may just be starting."""
KEPT_SECONDS: Final = 24 * 3_600
"""How long a folder stays whose changes nobody has fetched."""
KEPT_FOLDERS_MAX: Final = 1_000
KEPT_BYTES_MAX: Final = 4 << 30
"""Of all such folders of a machine. The oldest go first, and the newest always stays."""
PIECE_BYTES: Final = 512 << 10
"""Files and output travel in pieces of this size, which need no object store."""
NAMED_FILES_MAX: Final = 5
"""How many changed files a message names."""
ARCHIVE_BYTES_MAX: Final = 448 << 20
"""What a driver has written goes to Ray's other machines up to this size. Ray takes 512 MiB in all."""
DEMAND_SECONDS: Final = 2.0
"""How often a driver asks whether Ray waits for a resource that only its `ray.init` has declared."""
EXCHANGE_SECONDS: Final = 0.1
"""How long `isthmus run` waits for output before it passes on input and signals."""
