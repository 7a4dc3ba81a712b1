"""What to do about a missing library. With `packages`, installing it on the worker does not help."""

from __future__ import annotations

import re
import sys

__all__ = ["installing", "is_built"]


def is_built(python: str) -> bool:
    """Whether this is the path of a Python that a worker has set up; see `isthmus_bridge.packages.cache`."""
    return re.search(r"/environment-v\d+-\w+/venv/bin/", python) is not None


def installing(library: str, extra: str = "") -> str:
    """How this process gets a library, which may be in an extra of Isthmus."""
    if is_built(sys.executable):
        return f'add "{library}" to the client\'s `packages`'
    return f"pip install 'isthmus[{extra}]'" if extra else f"pip install '{library}'"
