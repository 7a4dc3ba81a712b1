"""`Client.get` and `Client.compute`: graphs whose nodes are tasks."""

from collections.abc import Callable
from typing import Any, Final

#: Asks whether the cluster of a session has workers of Isthmus. A higher layer adds it, as it uses a service.
asks_for_native_workers: Final[list[Callable[[Any], bool]]] = []
