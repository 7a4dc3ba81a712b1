"""The limits of shipped code on a worker's machine."""

from __future__ import annotations

from typing import Final

UNUSED_FOLDERS_MAX: Final = 8
"""Folders by content that stay on disk without a user. A value or an engine's actor may refer to them."""
UNUSED_SECONDS_MAX: Final = 24 * 3_600
"""After this time, such a folder is removed when the next one is made."""
ABANDONED_SECONDS_MIN: Final = 60
"""An older folder of a worker without a lock is that of a killed one. A new one is just being locked."""
WRITTEN_SECONDS_MAX: Final = 24 * 3_600
"""How long a folder in which tasks have written stays after its last client. Drivers have the same time."""
WRITTEN_FOLDERS_MAX: Final = 1_000
WRITTEN_BYTES_MAX: Final = 4 << 30
"""Of all such folders of a machine. The oldest go first, and the newest always stays."""
