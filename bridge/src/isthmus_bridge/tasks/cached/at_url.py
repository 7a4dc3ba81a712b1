"""Results below a URL, with the names and the format that they have in a directory."""

from __future__ import annotations

import contextlib
import io
import os

from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import joined
from isthmus_bridge.tasks.cached.directory import decoded, encoded
from isthmus_bridge.tasks.cached.entries import Entry
from isthmus_bridge.tasks.cached.leases import Lease

__all__ = ["AtUrl", "clear"]


class AtUrl:
    """The results of one function. Has the interface of `Directory`."""

    def __init__(self, url: str, group: str) -> None:
        self._url, self._group = url, group

    def get(self, key: str) -> Entry | None:
        """The stored result; None if it is missing or damaged. Raises `OSError` if the store fails."""
        try:
            content = stores.read(joined(self._url, _result_name(self._group, key)))
        except FileNotFoundError:
            return None
        return decoded(io.BytesIO(content), len(content), key, 0.0)

    def lease(self, key: str, *, refreshes: bool) -> Lease:
        """Take the right to store a result. It and its use raise `OSError`."""
        return _Marker(self._url, self._group, key, refreshes=refreshes)

    def locked(self, key: str) -> contextlib.AbstractContextManager[None]:  # noqa: ARG002
        """Stores have no locks, so two clusters may do the same work."""
        return contextlib.nullcontext()

    def locked_async(self, key: str) -> contextlib.AbstractAsyncContextManager[None]:  # noqa: ARG002
        """See `locked`."""
        return contextlib.nullcontext()


class _Marker:
    """An empty object, which stands for a lease until `clear` removes it, or a later call refreshes."""

    def __init__(self, url: str, group: str, key: str, *, refreshes: bool) -> None:
        self._url = url
        self._group = group
        self._name = f"{group}.{os.urandom(8).hex()}.draft"
        #: This object names the latest refresh of the key. It stays, because an earlier call may end later.
        self._latest = f"{group}.{key}.draft"
        if refreshes:
            stores.write(joined(url, self._latest), self._name.encode())
        self._refresh = self._name.encode() if refreshes else self._read(self._latest)
        stores.write(joined(url, self._name), b"")

    def _read(self, name: str) -> bytes | None:
        try:
            return stores.read(joined(self._url, name))
        except FileNotFoundError:
            return None

    def _stands(self) -> bool:
        return self._read(self._name) is not None and self._read(self._latest) == self._refresh

    def fill(self, key: str, entry: Entry) -> bool:
        if not self._stands():
            return False
        name = _result_name(self._group, key)
        stores.write(joined(self._url, name), b"".join(encoded(key, entry)))
        # Stores cannot rename in one step, so `clear` or a refresh may have run during the upload.
        if self._stands():
            return True
        _remove(self._url, name)
        return False

    def close(self) -> None:
        # A role may be allowed to write but not to delete. The marker that it leaves does no harm.
        with contextlib.suppress(OSError):
            stores.remove(self._url, self._name)


def clear(url: str, group: str) -> int:
    """The task of `clear_cached`."""
    # A call that still finds its marker after its upload has uploaded before the results are listed.
    _remove_all(url, group, ".draft")
    return _remove_all(url, group, ".result")


def _result_name(group: str, key: str) -> str:
    return f"{group}.{key}.result"


def _remove_all(url: str, group: str, ending: str) -> int:
    names = stores.below(url, deep=False)
    names = [name for name in names if name.startswith(f"{group}.") and name.endswith(ending)]
    for name in names:
        _remove(url, name)
    return len(names)


def _remove(url: str, name: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        stores.remove(url, name)
