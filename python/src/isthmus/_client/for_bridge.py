"""Provides what `isthmus_bridge.base.client_features` declares. That loads this module by its name."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Any, Final

from isthmus_bridge.base.client_features import CheckpointStore, ClientFeatures

from ..errors import ClusterError
from .current_client import current


class _Features(ClientFeatures):
    """The modules of actors are imported on first use, because a cached task does not need them."""

    unavailable = ClusterError

    def actor(self, form: dict[Any, Any]) -> Any:
        from .._actors.handle import from_neutral

        return from_neutral(form)

    def checkpoint_store(self) -> CheckpointStore:
        from .._actors import store

        return store.CheckpointStore()

    def lock(self, name: str) -> AbstractContextManager[object]:
        from .._services.locks import RarelyHeldLock

        return RarelyHeldLock(current(), name)

    def cache_leases(self, cache: Any) -> Any:
        from .._services.cache.cache import Leases

        return Leases(cache)

    def writers_lock(self, name: str) -> AbstractContextManager[object]:
        from .._services.locks import WritersLock

        return WritersLock(current(), name)


FEATURES: Final = _Features()
