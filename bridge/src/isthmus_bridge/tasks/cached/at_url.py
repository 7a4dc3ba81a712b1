"""Results below a URL, with the names and the format that they have in a directory."""

from __future__ import annotations

import contextlib
import io

from isthmus_bridge.base.released_names import keep_released_names
from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import joined
from isthmus_bridge.tasks.cached.directory import decoded, encoded
from isthmus_bridge.tasks.cached.entries import Entry

__all__ = ["AtUrl", "clear"]


class AtUrl:
    """The results of one function. Has the interface of `Directory`."""

    def __init__(self, url: str, group: str) -> None:
        self._url, self._group = url, group

    def _object(self, key: str) -> str:
        return joined(self._url, f"{self._group}.{key}.result")

    def get(self, key: str) -> Entry | None:
        """The stored result; None if it is missing or damaged. Raises `OSError` if the store fails."""
        try:
            content = stores.read(self._object(key))
        except FileNotFoundError:
            return None
        return decoded(io.BytesIO(content), len(content), key, 0.0)

    def put(self, key: str, entry: Entry) -> None:
        """Store a result."""
        stores.write(self._object(key), b"".join(encoded(key, entry)))

    def locked(self, key: str) -> contextlib.AbstractContextManager[None]:  # noqa: ARG002
        """Stores have no locks, so two clusters may do the same work."""
        return contextlib.nullcontext()

    def locked_async(self, key: str) -> contextlib.AbstractAsyncContextManager[None]:  # noqa: ARG002
        """See `locked`."""
        return contextlib.nullcontext()


def clear(url: str, group: str) -> int:
    """The task of `clear_cached`."""
    names = stores.below(url, deep=False)
    names = [name for name in names if name.startswith(f"{group}.") and name.endswith(".result")]
    for name in names:
        stores.remove(url, name)
    return len(names)


keep_released_names(__name__)
