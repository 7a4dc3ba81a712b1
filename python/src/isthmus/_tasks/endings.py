"""Lets the functions that wait take jobs, which are no futures and belong to a higher layer."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol


class Ending(Protocol):
    """A future of `concurrent.futures` that is done when a job has ended, and fails if the job has failed."""

    #: The engine of the job's client.
    engine: Any

    def has_failed(self) -> bool:
        """Whether the job has ended without a value."""

    def job(self) -> Any:
        """The job that has ended. Raises the reason if the wait is over without that."""

    def value(self) -> Any:
        """What `Job.result` gives for the job that has ended."""

    async def value_async(self) -> Any:
        """Like `value`, without blocking the event loop."""

    def catch_up(self) -> None:
        """Wait until the scheduler has answered for those of this client's jobs that have ended already."""

    async def catch_up_async(self) -> None:
        """Like `catch_up`, without blocking the event loop."""

    def close(self) -> None:
        """Stop watching the job. This may be called under any lock."""


class HasEnding:
    """The base class of jobs."""

    def __isthmus_ending__(self) -> Ending:
        """Begin to watch the job."""
        raise NotImplementedError


class Endings:
    """Futures and jobs, with a future in the place of each job until `close`."""

    def __init__(self, given: Iterable[Any]) -> None:
        self.futures: dict[Any, None] = dict.fromkeys(given)
        self.of_jobs: dict[HasEnding, Ending] = {}
        self.endings: set[Ending] = set()
        try:
            for job in [one for one in self.futures if isinstance(one, HasEnding)]:
                ending = self.of_jobs[job] = job.__isthmus_ending__()
                self.endings.add(ending)
                del self.futures[job]
                self.futures[ending] = None
        except BaseException:
            self.close()
            raise
        #: One for each client, until that has caught up. Without that, even a job that ended long ago would
        #: count as unfinished for a moment.
        self._behind = {ending.engine: ending for ending in self.of_jobs.values()}

    def catch_up(self) -> None:
        """See `Ending`."""
        for ending in self._behind.values():
            ending.catch_up()

    async def catch_up_async(self) -> None:
        """See `Ending`. Only the first complete call waits."""
        for ending in self._behind.values():
            await ending.catch_up_async()
        self._behind = {}

    def given(self, future: Any) -> Any:
        """The job or the future for which one of `futures` stands. It has to be done."""
        return future.job() if future in self.endings else future

    def close(self) -> None:
        """See `Ending`."""
        for ending in self.endings:
            ending.close()
