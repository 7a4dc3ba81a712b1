"""The parts of persisted Dask collections, which stay in the cluster.

In its collection, a part is the node `(value_of, part)`. A graph of the same client uses the future of the
part instead. Any other scheduler runs the node, which fetches the value.
"""

from __future__ import annotations

import sys
import threading
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any, Final, Literal

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.tasks.graphs import KeptPart, identity, value_of

from ..._session.link.option_sets import DEFAULTS
from ..._session.threads.engine import Engine
from ..._tasks.held_calls import has_task
from ..._tasks.submitter import Submitter
from ..._values.pickling.packing import is_packing_for
from ...errors import ClusterError
from ...future import Future
from . import limits


class _Thread(threading.local):
    submits_graph = False


_thread: Final = _Thread()


@contextmanager
def as_futures() -> Iterator[None]:
    """While this thread submits a graph, pickle the parts inside its nodes as their futures."""
    before, _thread.submits_graph = _thread.submits_graph, True
    try:
        yield
    finally:
        _thread.submits_graph = before


class Part(KeptPart):
    """A value in the cluster. The future of a quiet task never gets its value, so another task reads it."""

    __slots__ = ("_future", "_is_quiet", "_submitter")

    def __init__(self, submitter: Submitter, future: Future[Any], *, is_quiet: bool) -> None:
        self._submitter, self._future, self._is_quiet = submitter, future, is_quiet
        if is_quiet and has_task(future):
            # It counts as passed on, so the end of the client does not fetch it.
            future.sequence_in(submitter.engine)

    def node(self, key: Any) -> Any:
        """The node that stands for it in a graph."""
        return DASK.task_spec.Task(key, value_of, self)

    def future(self) -> Future[Any]:
        """See `KeptPart`."""
        return self._future

    def future_in(self, engine: Engine) -> Future[Any] | None:
        """Its future, if it belongs to this session."""
        return self._future if engine is self._submitter.engine else None

    def fetch(self) -> Any:
        """See `KeptPart`."""
        if self._is_quiet and self._submitter.engine.is_shut:
            raise ClusterError(
                "the parts of this collection were freed when the client that persisted it was shut down: "
                "compute what you need before that"
            )
        if not self._is_quiet or self._future.has_failed():
            return self._future.result()
        return self._submitter.submit(identity, (self._future,), {}, DEFAULTS).result()

    def __reduce__(self) -> tuple[Any, ...]:
        # Not every pickle may contain futures, and a result of Dask's own `persist` has to work in all.
        is_future = is_packing_for(self._submitter.engine) and (self._is_quiet or _thread.submits_graph)
        return identity, (self._future if is_future else self.fetch(),)

    def __deepcopy__(self, _: object) -> Part:
        return self

    def __dask_tokenize__(self) -> tuple[str, str]:
        return self._future.__dask_tokenize__()

    def __repr__(self) -> str:
        return f"<part in {self._future!r}>"


def persist_caller() -> Literal["direct", "indirect"] | None:
    """Whether `dask.persist` has called this package, or has done so through a scheduler of the program.

    Dask calls a scheduler in the same way for `compute` and for `persist`.
    """
    if "dask.base" not in sys.modules:
        return None
    frame: Any = sys._getframe(1)
    while frame is not None and str(frame.f_globals.get("__name__")).partition(".")[0] == "isthmus":
        frame = frame.f_back
    for distance in range(limits.SCHEDULER_WRAPPERS_MAX + 1):
        if frame is None:
            break
        if frame.f_globals.get("__name__") == "dask.base":
            return None if frame.f_code.co_name != "persist" else "indirect" if distance else "direct"
        frame = frame.f_back
    return None


def warn_if_large(values: Iterable[Any]) -> None:
    """Warn if `dask.persist` has brought much data into this process."""
    size = sum(map(import_module("dask.sizeof").sizeof, values))
    if size > limits.PERSISTED_HERE_BYTES_MAX:
        warnings.warn(
            f"Dask's persist has copied {size >> 20} MiB into this process. To keep the parts only in the "
            "cluster, call client.persist(collection)",
            RuntimeWarning,
            stacklevel=2,
        )
