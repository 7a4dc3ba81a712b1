"""The `with` block in which joblib uses a cluster."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from isthmus_bridge import cures, oldest

if TYPE_CHECKING:
    from isthmus import Client, TaskView


@contextmanager
def joblib(
    client: Client | TaskView | None = None, *, slots: int | None = None, **config: Any
) -> Generator[None]:
    """Run the `joblib.Parallel` calls of this thread, such as those of scikit-learn, on a cluster.

    `client` is a client or a view with options; by default, the current client. `slots` is what `n_jobs=-1`
    stands for. By default it is the slots of the cluster; if its scheduler is elsewhere, it is estimated as
    its workers times the cores of this machine. `config` is passed to `joblib.parallel_config`, for example
    `n_jobs=-1` for calls that give none.
    """
    oldest.require("joblib")
    try:
        from joblib import parallel_config
    except ImportError as error:
        raise ImportError("isthmus.ml.joblib needs joblib: " + cures.installing("joblib>=1.5")) from error
    from .backend import IsthmusBackend

    # joblib passes settings on only to a backend that it makes itself.
    own = {name: config.pop(name) for name in ("initializer", "initargs") if name in config}
    with parallel_config(backend=IsthmusBackend(client=client, slots=slots, **own), **config):
        yield
