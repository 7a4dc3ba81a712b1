"""`python -m benchmarks.gpu`: tasks and a PyTorch model on the first NVIDIA GPU, beside a process pool."""

from __future__ import annotations

import contextlib
import multiprocessing
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial
from typing import Any

import numpy as np

from isthmus import Client, Serving, TaskView

from .gpu_work import TOKENS, VOCABULARY, Encoder, embed_one, multiply
from .rows import Row
from .transfers.clusters import serving

PEER = "ProcessPoolExecutor"
TURNS = 3
#: So many tasks share the device, each with an equal part.
SHARERS = 4
MATRIX_SIZE = 1024
TASKS = 2000
CALLERS = 32


@contextlib.contextmanager
def cluster() -> Iterator[Client]:
    """A client of a new cluster whose worker offers one GPU."""
    with (
        tempfile.TemporaryDirectory(prefix="isthmus-gpu-") as folder,
        serving("up", "--directory", folder, "--gpus", "1", "--slots", str(SHARERS)),
        Client(f"ipc://{folder}/scheduler.ipc") as client,
    ):
        yield client


def process_pool(size: int) -> ProcessPoolExecutor:
    """CUDA does not survive a fork, so its users spawn their processes."""
    return ProcessPoolExecutor(size, multiprocessing.get_context("spawn"))


def device_mebibytes() -> int:
    """The memory that all processes use on the device."""
    command = ["nvidia-smi", "--id=0", "--query-gpu=memory.used", "--format=csv,noheader,nounits"]
    return int(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def seconds_of(work: Callable[[], object]) -> float:
    started = time.perf_counter()
    work()
    return time.perf_counter() - started


def compare_rates(what: str, unit: str, count: int, *contenders: Callable[[], object]) -> None:
    """Report the median rates of Isthmus and the pool, which take turns after a warm-up."""
    turns = [[seconds_of(work) for work in contenders] for _ in range(TURNS + 1)]
    ours, theirs = (count / statistics.median(seconds) for seconds in zip(*turns[1:], strict=True))
    Row(what, ours, unit, PEER, theirs).report()


def run_tasks(executor: Executor | TaskView, count: int) -> None:
    futures = [executor.submit(multiply, MATRIX_SIZE) for _ in range(count)]
    assert all(future.result() == MATRIX_SIZE for future in futures)


def first_use() -> None:
    """The first task starts a process, imports PyTorch and starts CUDA. Then that process is idle."""
    seconds: dict[str, list[float]] = {"Isthmus": [], PEER: []}
    held: dict[str, int] = {}
    for _ in range(TURNS):
        with cluster() as client, process_pool(1) as pool:
            view = client.options(resources={"gpu": 1})
            executors: dict[str, Executor | TaskView] = {"Isthmus": view, PEER: pool}
            for name, executor in executors.items():
                before = device_mebibytes()
                seconds[name].append(seconds_of(partial(run_tasks, executor, 1)))
                held[name] = device_mebibytes() - before
    ours, theirs = map(statistics.median, seconds.values())
    Row("a new process's first task on the GPU", ours, "s", PEER, theirs).report()
    Row("memory of the GPU that an idle process holds", held["Isthmus"], "MiB", PEER, held[PEER]).report()


def tasks(sharers: int, what: str) -> None:
    with cluster() as client, process_pool(sharers) as pool:
        view = client.options(resources={"gpu": 1 / sharers})
        compare_rates(
            what, "tasks/s", TASKS, partial(run_tasks, view, TASKS), partial(run_tasks, pool, TASKS)
        )


def model() -> None:
    texts = list(np.random.default_rng(0).integers(VOCABULARY, size=(CALLERS * 20, TOKENS)))
    with cluster() as client, process_pool(1) as pool:
        view = client.options(resources={"gpu": 1})
        models = view.actor_pool(Encoder, size=1, serving=Serving(batching={"embed": CALLERS}))

        def ours(text: Any) -> Any:
            return models.submit("embed", text).result()

        def theirs(text: Any) -> Any:
            return pool.submit(embed_one, text).result()

        def call_all(call: Callable[[Any], Any], callers: int) -> list[Any]:
            with ThreadPoolExecutor(callers) as threads:
                return list(threads.map(call, texts))

        # A batch rounds differently from a single input, in 16 bits.
        np.testing.assert_allclose(call_all(ours, CALLERS), call_all(theirs, CALLERS), atol=0.02)
        for callers, what in ((1, "a model, 1 caller"), (CALLERS, f"a model, {CALLERS} callers")):
            contenders = [partial(call_all, call, callers) for call in (ours, theirs)]
            compare_rates(what, "calls/s", len(texts), *contenders)


def main() -> None:
    first_use()
    tasks(1, "tasks with the whole GPU")
    tasks(SHARERS, f"tasks that share the GPU, {SHARERS} at a time")
    model()


if __name__ == "__main__":
    main()
