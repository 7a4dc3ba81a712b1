"""The limits of streams."""

from __future__ import annotations

from typing import Final

#: The limit of a `read` is the number of items that were taken, plus this. The service knows it too.
READ_ITEMS_AHEAD: Final = 65_536
#: How far a producer may be ahead of its reader. That hides a round trip, and bounds the memory.
UNREAD_ITEMS_MAX: Final = 1_024
UNREAD_BYTES_MAX: Final = 1 << 20
#: Several writes fit into that, so that the producer and the reader work at the same time.
ITEMS_PER_WRITE_MAX: Final = 256
BYTES_PER_WRITE_MAX: Final = 256 << 10
#: A larger item goes through the object store.
INLINE_ITEM_BYTES_MAX: Final = 1 << 20
#: So many items in a row are sent alone. In a longer and fast series, each waits for others this long.
PROMPT_ITEMS_MAX: Final = 32
GATHER_ITEMS_SECONDS: Final = 1e-3
#: A task that waits lends its slot after this time. A reader or producer that keeps up needs less.
LEND_AFTER_SECONDS: Final = 0.005
#: No signal interrupts the wait of a thread, so it returns to the interpreter this often to be stopped.
STOP_LOOK_SECONDS: Final = 0.1
#: How long a task that is stopped lets its last items get ahead of its outcome. Its reader may have gone.
LAST_ITEMS_SECONDS: Final = 0.025
#: A stream that nobody has read for so long may be garbage. The time doubles whenever it turns out not to be.
UNREAD_SECONDS: Final = 1.0
#: The share of its time that a process spends on finding that out, because its other threads have to wait.
COLLECTING_SHARE_MAX: Final = 0.02
