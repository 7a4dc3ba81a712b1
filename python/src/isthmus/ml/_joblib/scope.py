"""The `with` block in which joblib uses a cluster."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base import advice, oldest

if TYPE_CHECKING:
    from isthmus import Client, TaskView


@contextmanager
def joblib(
    client: Client | TaskView | None = None, *, slots: int | None = None, **config: Any
) -> Generator[None]:
    """A context manager that runs this thread's `joblib.Parallel` calls, as in scikit-learn, on a cluster.

    Code that requires shared memory, such as a random forest's prediction, still runs in threads of your
    process. A nested `Parallel` uses threads, and deeper levels run sequentially. To distribute a nested
    `Parallel`, wrap it in `with isthmus.ml.joblib():`.

    The first exception is raised with its remote traceback, and cancels the other tasks of that `Parallel`.
    Ctrl-C, a `timeout`, or dropping the generator from `return_as="generator"` also cancels them.

    An array of more than `max_nbytes` arrives read-only, as with loky, and `temp_folder` is ignored. An
    `initializer` runs in each executor before the first calls, and the client's later tasks see its
    effects. `inner_max_num_threads` needs `threadpoolctl` for libraries that are already loaded.

    Args:
        client: a client, or a view with options. Default: the current client.
        slots: the number that `n_jobs=-1` stands for. Default: the slots of the cluster. If they are not
            known, the estimate is the number of workers times the cores of this machine.
        config: passed to `joblib.parallel_config`, for example `n_jobs=-1` for calls that do not set it.
    """
    oldest.require("joblib")
    try:
        from joblib import parallel_config
    except ImportError as error:
        raise ImportError("isthmus.ml.joblib needs joblib: " + advice.installing("joblib>=1.5")) from error
    from .backend import IsthmusBackend

    # joblib passes settings on only to a backend that it makes itself.
    own = {name: config.pop(name) for name in ("initializer", "initargs") if name in config}
    with parallel_config(backend=IsthmusBackend(client=client, slots=slots, **own), **config):
        yield
