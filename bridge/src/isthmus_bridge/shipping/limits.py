"""The limits of shipped code on a worker's machine."""

from __future__ import annotations

from typing import Final

UNUSED_FOLDERS_MAX: Final = 8
"""Versions that stay on disk without a user. Their compiled modules speed up a program's next run."""
UNUSED_SECONDS_MAX: Final = 24 * 3_600
"""After this time, an unused version or the note of a restart is removed when the next one is made."""
