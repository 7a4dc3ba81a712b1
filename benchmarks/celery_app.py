"""The Celery app of the benchmarks, which its workers and clients import."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

from celery import Celery

from . import work

#: The environment variable with the path of the Redis server's socket.
SOCKET = "ISTHMUS_BENCHMARK_REDIS"

_server = f"redis+socket://{os.environ[SOCKET]}"
app = Celery("benchmarks", broker=f"{_server}?virtual_host=0", backend=f"{_server}?virtual_host=1")
# JSON, the default, cannot represent arrays.
app.conf.update(task_serializer="pickle", result_serializer="pickle", accept_content=["pickle"])
app.conf.task_acks_late = "ISTHMUS_BENCHMARK_ACKS_LATE" in os.environ

#: Celery calls functions that its workers have registered.
TASKS: dict[Callable[..., Any], Any] = {
    function: app.task(function) for function in (work.nothing, work.add_one, work.spin, work.echo)
}


@app.task  # type: ignore[untyped-decorator]
def request(seconds: float) -> float:
    """A task that only processes with the environment variable `SOCKET` can load."""
    return work.wait(seconds)
