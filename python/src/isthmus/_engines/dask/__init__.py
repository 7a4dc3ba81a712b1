"""Dask: its graphs and collections as tasks, its handles in calls, and the workers that it hosts.

`Client.get` and `Client.compute` begin in `run`. The nodes of `delayed` are submitted in Dask's format too.
"""

from collections.abc import Callable
from typing import Any, Final

#: Asks whether the cluster of a session has workers of Isthmus. A higher layer adds it, as it uses a service.
asks_for_native_workers: Final[list[Callable[[Any], bool]]] = []
