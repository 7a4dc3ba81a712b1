"""Makes a client the scheduler of Dask's `compute` and `persist`."""

from __future__ import annotations

import threading
from importlib import import_module
from typing import Any, Final

from ...errors import ClusterError

#: The switches that are on, the one that counts last.
_switches: Final[list[Switch]] = []
#: Dask's setting before the first of them.
_before: Final[list[Any]] = [None]
_lock: Final = threading.RLock()


class Switch:
    """See `Client.as_dask_default`. Switches may end in any order."""

    def __init__(self, view: Any, client: Any) -> None:
        if not client.is_open:
            raise ClusterError("a client that has ended cannot be Dask's default")
        config = import_module("dask.config")
        self.view, self.client = view, client
        with _lock:
            if config.get("scheduler", None) is not get:
                _before[0] = config.get("scheduler", None)
            config.set(scheduler=get)
            _switches.append(self)

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        settle(without=self)


def settle(without: Switch | None = None) -> Switch | None:
    """Drop the switches of clients that have ended, and return the one that counts."""
    config = import_module("dask.config")
    with _lock:
        _switches[:] = [one for one in _switches if one is not without and one.client.is_open]
        if not _switches and config.get("scheduler", None) is get:
            # That of a `distributed.Client`, which may be closed by now. Dask finds an open one without it.
            config.set(scheduler=None if _before[0] == "dask.distributed" else _before[0])
        return _switches[-1] if _switches else None


def get(graph: Any, keys: Any, **keywords: Any) -> Any:
    """The value of the setting. Dask pickles settings for its processes, and may restore an outdated one."""
    if switch := settle():
        return switch.view.get(graph, keys, **keywords)
    usual = import_module("dask.base").get_scheduler() or import_module("dask.threaded").get
    return usual(graph, keys, **keywords)
