"""Large values whose content can be checked, and what the stores of a cluster say about them."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from cluster_tasks import wait_for_file

from kit.cluster import Cluster, eventually

if TYPE_CHECKING:
    import isthmus

MEBIBYTE = 1 << 20


def _own_client() -> isthmus.Client:
    # Not at the top, because most executors that import this module need no client.
    import isthmus

    return isthmus.get_client()


def block(number: int, mebibytes: int = 2, log: str = "") -> Any:
    """An array in which every position differs. Each run appends the number to the log."""
    note(log, number)
    return np.arange(number, number + mebibytes * MEBIBYTE // 8)


def late_block(gate: str, log: str) -> Any:
    """Append 0 to the log, and return `block(5)` once the other file exists."""
    note(log, 0)
    wait_for_file(gate)
    return block(5, 2, log)


def plus(value: Any, number: int, log: str = "") -> Any:
    note(log, number)
    return value + number


def mixed(left: Any, right: Any) -> Any:
    return (left * 3 + right) % 1_000_003


def once(marker: str) -> Any:
    """A `block`, or an error if the file exists."""
    Path(marker).touch(exist_ok=False)
    return block(3)


def first_is_last(number: int, log: str) -> bytes:
    """One of 12 large results. The first call fails once, when the others have filled the store."""
    note(log, number)
    if number == 0 and runs(Path(log)).count(0) == 1:
        client = _own_client()
        eventually(
            lambda: any(store.trouble for store in client.memory()) or len(runs(Path(log))) == 12,
            "the store is full",
        )
        raise ValueError("try again")
    return bytes([number]) * 8 * MEBIBYTE


def nested_plus(value: Any, levels: int) -> Any:
    """Add one on each level of a recursion through the cluster."""
    if levels == 0:
        return value
    client = _own_client()
    return client.submit(nested_plus, client.submit(plus, value, 1), levels - 1).result()


def late_child(made: str, gate: str, log: str) -> int:
    """Let another worker make a `block`, create the first file, and fetch the block once the other exists."""
    child = _own_client().submit(block, 6, 2, log)
    # Waiting would run the child inside this task.
    eventually(child.done, "the child has ended")
    Path(made).touch()
    wait_for_file(gate)
    return number_of(child.result())


def number_of(value: Any) -> int:
    """The number of a `block`, after checking all of it."""
    number = int(value[0])
    assert np.array_equal(value, np.arange(number, number + len(value)))
    return number


def file_of(value: Any) -> int:
    """The inode of the shared memory that contains an array."""
    for line in Path("/proc/self/maps").read_text().splitlines():
        start, end = (int(address, 16) for address in line.split()[0].split("-"))
        if start <= value.ctypes.data < end and "isthmus-value" in line:
            return int(line.split()[4])
    raise AssertionError("the array is not in shared memory")


def note(log: str, number: int) -> None:
    if log:
        with open(log, "a") as file:
            file.write(f"{number}\n")


def runs(log: Path) -> list[int]:
    return [int(line) for line in log.read_text().split()]


def on(client: isthmus.Client, worker: str, **options: Any) -> Any:
    """A view whose tasks run on a worker that `start_workers` has started."""
    return client.options(affinity={"name": worker}, **options)


def start_workers(cluster: Cluster, *names: str, arguments: tuple[str, ...] = ()) -> None:
    for name in names:
        cluster.worker("--label", f"name={name}", *arguments, name=name)


def stores(client: isthmus.Client) -> dict[str, isthmus.StoreMemory]:
    return {store.name: store for store in client.memory()}


def wait_until_empty(client: isthmus.Client) -> None:
    def is_empty() -> bool:
        return not any(s.objects or s.memory_bytes or s.spilled_bytes or s.transfers for s in client.memory())

    eventually(is_empty, "all stores are empty")


def lose(cluster: Cluster, name: str) -> None:
    """Kill a worker, and wait until the scheduler knows."""
    cluster.kill(name)
    cluster.wait_until_gone(name)


def open_files(pid: int) -> dict[Path, str]:
    """The descriptors of a process, and what they refer to."""
    found = {}
    for path in Path(f"/proc/{pid}/fd").iterdir():
        # The process may close it meanwhile.
        with contextlib.suppress(FileNotFoundError):
            found[path] = os.readlink(path)
    return found


def spill_file(pid: int, folder: Path) -> Path:
    """The file of a process's store. It has no name, but can be opened through the process."""
    return next(path for path, target in open_files(pid).items() if target.startswith(f"{folder}/"))


def wait_for(client: isthmus.Client, name: str, **least: int) -> isthmus.StoreMemory:
    """The figures of a store, once they have reached these."""

    def reached() -> isthmus.StoreMemory | None:
        store = stores(client)[name]
        return store if all(getattr(store, figure) >= value for figure, value in least.items()) else None

    store: isthmus.StoreMemory = eventually(reached, f"{name} has {least}")
    return store
