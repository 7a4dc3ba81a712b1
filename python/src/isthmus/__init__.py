"""Isthmus: Python callables and Swift functions on one cluster, behind `concurrent.futures`.

from isthmus import Client, swift

with Client() as client:
    print(client.submit(pow, 2, 10).result())
"""

from __future__ import annotations

from concurrent.futures import (
    ALL_COMPLETED,
    FIRST_COMPLETED,
    FIRST_EXCEPTION,
    CancelledError,
)

from ._batches import Batch
from ._current_client import current, dask_get, get_client
from ._memory import StoreMemory
from ._outcomes import Outcome, Output
from ._progress import progress
from ._running_task import RunningTask, get_devices, get_task
from ._signatures.calls import as_completed, wait
from ._task import Node, TaskFunction, task
from .client import Client, TaskView
from .errors import (
    ClusterError,
    DeadlineExceeded,
    DependencyFailed,
    ExecutorCrashed,
    ForkedClientError,
    InitializerFailed,
    IsthmusError,
    LimitExceeded,
    MessageTooLarge,
    NotHeld,
    NotSerializable,
    QueueFull,
    RemoteError,
    ResultNotLoadable,
    ServiceError,
    SessionLost,
    SessionRefused,
    TaskLost,
    TaskModuleNotFound,
    TaskNotLoadable,
    TaskRefused,
    TaskTimeout,
    UnknownBatch,
    ValueLost,
    VersionMismatch,
    WorkerLost,
)
from .future import Future
from .options import SwiftFunction, swift

__version__ = "0.1.0"

__all__ = [
    "ALL_COMPLETED",
    "FIRST_COMPLETED",
    "FIRST_EXCEPTION",
    "Batch",
    "CancelledError",
    "Client",
    "ClusterError",
    "DeadlineExceeded",
    "DependencyFailed",
    "ExecutorCrashed",
    "ForkedClientError",
    "Future",
    "InitializerFailed",
    "IsthmusError",
    "LimitExceeded",
    "MessageTooLarge",
    "Node",
    "NotHeld",
    "NotSerializable",
    "Outcome",
    "Output",
    "QueueFull",
    "RemoteError",
    "ResultNotLoadable",
    "RunningTask",
    "ServiceError",
    "SessionLost",
    "SessionRefused",
    "StoreMemory",
    "SwiftFunction",
    "TaskFunction",
    "TaskLost",
    "TaskModuleNotFound",
    "TaskNotLoadable",
    "TaskRefused",
    "TaskTimeout",
    "TaskView",
    "UnknownBatch",
    "ValueLost",
    "VersionMismatch",
    "WorkerLost",
    "as_completed",
    "current",
    "dask_get",
    "get_client",
    "get_devices",
    "get_task",
    "output",
    "progress",
    "swift",
    "task",
    "wait",
]


def output(future: Future[object]) -> Output:
    """The output of a task on stdout, on stderr and through `logging`. Waits until the task has ended."""
    return future.output
