"""Lets tasks write to the netCDF files of xarray.

xarray takes any scheduler that it does not know for one with threads. So it keeps the file open, and guards
it with a lock that cannot be pickled. Here the sender closes the file, and each task opens and closes it
while it holds a lock of the cluster. xarray opens a closed file again whenever it needs it.

On an engine, `to_netcdf` fails unless the graph goes to Dask as a whole, and Dask's scheduler and workers can
import `isthmus`.
"""

from __future__ import annotations

import contextlib
import copy
import hashlib
import os
import pickle
import sys
import threading
from collections.abc import Callable
from typing import Any, Final

from isthmus_bridge.engines.dask.writes import lock_of_dask
from isthmus_bridge.pickles.later import Later

from ..._services.locks import WritersLock

_STORES: Final = {"netCDF4_": "NetCDF4DataStore", "h5netcdf_": "H5NetCDFStore", "scipy_": "ScipyDataStore"}
_THREAD_LOCK: Final = type(threading.Lock())


def reducers() -> dict[Any, Callable[[Any], Any]]:
    """The reducers for the stores that xarray has imported."""
    kinds = (
        getattr(sys.modules.get(f"xarray.backends.{name}"), kind, None) for name, kind in _STORES.items()
    )
    return {kind: _reduce_store for kind in kinds if kind is not None}


def _reduce_store(store: Any) -> Any:
    manager = store._manager
    locks = getattr(store.lock, "locks", (store.lock,))
    # The others guard libraries that are not thread-safe, and become the same locks of the receiver.
    portable = [lock for lock in locks if type(lock) is not _THREAD_LOCK]
    if type(manager).__name__ != "CachingFileManager":
        if (getattr(store, "_mode", None) or getattr(store.ds, "mode", "r")) != "r":
            raise pickle.PicklingError(
                "tasks cannot write to a netCDF file that is in the memory of this process, or that it has "
                "opened itself: give to_netcdf a path, or call load() on the data first"
            )
        return store.__reduce_ex__(5)
    if len(portable) == len(locks):
        return store.__reduce_ex__(5)
    store.close()
    opener, args, mode, kwargs, _, identity = manager.__getstate__()
    local = sys.modules["xarray.backends.locks"].combine_locks(portable)
    state = opener, args, mode, kwargs, local if portable else None, identity
    made = copy.copy(store)
    made._manager = Later(restored, type(manager), state)
    made.lock = Later(FileLock, args[0], made._manager, local)
    _, _, *rest = made.__reduce_ex__(5)
    return object.__new__, (type(store),), *rest


def file_of(target: Any) -> str | None:
    """The real path of the netCDF file, if this array of xarray is in one that tasks can open."""
    store: Any = getattr(target, "datastore", None)
    if type(store) not in reducers() or type(store._manager).__name__ != "CachingFileManager":
        return None
    path = store._manager.__getstate__()[1][0]
    return os.path.realpath(path) if isinstance(path, str) else None


def restored(kind: Any, state: tuple[Any, ...]) -> Any:
    """Create a manager of a file from its state."""
    manager = kind.__new__(kind)
    manager.__setstate__(state)
    return manager


class FileLock:
    """The lock of a store in a task. The file is closed before another process gets it."""

    def __init__(self, path: str, manager: Any, local: Any) -> None:
        self._path, self._manager, self._local = path, manager, local
        self._held = contextlib.ExitStack()

    def acquire(self, blocking: bool = True) -> bool:
        """Wait for the file. Raises `FileNotFoundError` if this machine does not have it."""
        if not os.path.exists(self._path):
            raise FileNotFoundError(
                f"the machine of this task does not have the file {self._path}: write to a file system that "
                "all workers share, or call load() on the data first"
            )
        name = f"netcdf-{hashlib.sha256(os.fsencode(os.path.realpath(self._path))).hexdigest()}"
        with contextlib.ExitStack() as held:
            try:
                of_dask = lock_of_dask(name) if blocking else None
                held.enter_context(of_dask or WritersLock(None, name, timeout=None if blocking else 0))
            except TimeoutError:
                if blocking:
                    raise
                return False
            held.enter_context(self._local)
            held.callback(self._manager.close, needs_lock=False)
            self._held = held.pop_all()
        return True

    def release(self) -> None:
        """Close the file, and let the next task have it."""
        self._held.close()

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()

    def __reduce__(self) -> tuple[Any, ...]:
        return FileLock, (self._path, self._manager, self._local)
