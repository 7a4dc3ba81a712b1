"""A backend of your own: a pool of processes with limited memory.

A call that needs more gets a `MemoryError`, instead of bringing down the machine. The address of the backend
is `limited?slots=4&gigabytes=2`. docs/internals/backends.md lists the rules for its methods.
"""

import pickle
import resource
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context

from isthmus_bridge.backends import base, remote
from isthmus_bridge.backends.grouping import Group, GroupingBackend
from isthmus_bridge.backends.loading import Address


class LimitedBackend(GroupingBackend):
    """Each group of calls is one call of a `ProcessPoolExecutor`."""

    groups_per_slot = 1  # the pool cannot cancel a call that waits in its queue, so none should wait there

    def __init__(self, count: int, gigabytes: float) -> None:
        super().__init__("the limited pool")
        self._count = count
        self._bytes = int(gigabytes * 1e9)
        self._pool: ProcessPoolExecutor | None = None
        self.start()  # calls `connect` in a thread until it succeeds

    def connect(self) -> None:
        """Start the engine, or connect to it."""
        limit = (resource.RLIMIT_AS, (self._bytes, self._bytes))
        # Do not fork, because this process has threads.
        self._pool = ProcessPoolExecutor(
            self._count, get_context("spawn"), initializer=resource.setrlimit, initargs=limit
        )

    def slots(self) -> int:
        """The number of calls that the engine runs at once."""
        return self._count

    def send(self, group: Group) -> None:
        """Run `remote.run_bytes` once in the engine, and report how it ended."""
        assert self._pool is not None, "calls arrive only after `connect`"
        group.handle = self._pool.submit(remote.run_bytes, pickle.dumps((group.name, group.task), 5))
        group.handle.add_done_callback(partial(self._report, group.name))

    def _report(self, name: str, future: Future[bytes]) -> None:
        if future.cancelled():
            self.failed(name, base.CLIENT_REQUEST, "it was cancelled", may_have_run=False)
            return
        error = future.exception()
        if error is None:
            self.ended(name, pickle.loads(future.result()))
            return
        self.failed(name, base.EXECUTOR_CRASHED, str(error), may_have_run=True)
        if isinstance(error, BrokenExecutor):
            self.disconnected("one of its processes died")  # calls `connect` again

    def stop(self, group: Group) -> None:
        """Stop the calls in `group.stopped`. This pool can do so only before they start."""
        group.handle.cancel()

    def watch(self) -> None:
        """Report which groups are running. Called several times per second."""
        for group in self.doubtful():
            if group.handle.running():
                self.begun(group.name)

    def close(self) -> None:
        """End the engine, or disconnect from it."""
        super().close()
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)


def make(address: Address) -> LimitedBackend:
    """The entry point in `pyproject.toml` names this function."""
    address.check("slots", "gigabytes")
    return LimitedBackend(address.slots(), address.amount("gigabytes", 4))
