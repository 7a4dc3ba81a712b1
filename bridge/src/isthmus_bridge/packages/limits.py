"""The limits of the environments on a worker's machine."""

from __future__ import annotations

from typing import Final

CACHE_GIB_DEFAULT: Final = 20.0
"""Room for two or three environments with PyTorch and CUDA."""
UNUSED_ENVIRONMENTS_MAX: Final = 16
"""Small ones take few bytes, but thousands of files each."""
ERROR_CHARACTERS_MAX: Final = 6_000
"""Each task's outcome has the message. A compiler may have written megabytes."""
SILENCE_SECONDS_MAX: Final = 15
"""After this time without a line of uv, the client is told that the build goes on."""
ARCHIVE_END_BYTES: Final = 16 << 10
"""An archive ends with the checksums of its content, so this tells two builds apart. Swift has the same."""
RESOLUTIONS_MAX: Final = 32
"""How many versions are tried in place of unknown ones. Each may take uv some seconds."""
