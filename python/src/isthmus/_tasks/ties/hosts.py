"""For work that needs the workers of Isthmus, the name of an engine means the workers that it hosts."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ...options import TaskOptions

if TYPE_CHECKING:
    from ..._session.threads.engine import Engine


def on_hosted_workers(engine: Engine, options: TaskOptions) -> TaskOptions:
    """The options with the label of these workers in place of the backend, if the cluster has such a pool."""
    if options.backend not in engine.ledger.hosts or options.backend_options:
        return options
    labels = {**dict(options.affinity or ()), "engine": options.backend}
    return replace(options, backend="native", fallback=None, affinity=labels)
