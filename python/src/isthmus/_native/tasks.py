"""The tasks that call kernels."""

import contextlib
from collections import deque
from collections.abc import Iterator
from typing import Any

from ..client import AnyClient, TaskView
from ..future import Future


def kernel_view(client: AnyClient, name: str) -> TaskView:
    """Other engines have neither the kernels nor the shared memory, and only a pickle holds the results."""
    return client.options(name=name, backend="native", backend_options=None, result=None, cache=None)


@contextlib.contextmanager
def stopping(*begun: Future[Any]) -> Iterator[deque[Future[Any]]]:
    """Whatever ends the block early, such as Ctrl-C, also stops the tasks in the queue."""
    futures = deque(begun)
    try:
        yield futures
    except BaseException:
        for future in reversed(futures):
            future.cancel(running=True)
        raise
