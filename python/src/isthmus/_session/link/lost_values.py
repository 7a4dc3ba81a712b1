"""Asks again for a large value that was lost, since computing it again may succeed later.

The future keeps its error, so that no thread sees it change back to waiting. Each further try gets a future
of its own, from which `result` takes the value.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures._base import FINISHED
from typing import Any

from ...future import Future
from ..future_internals import set_lost
from ..future_owner import Owner
from ..task_table import UNFETCHED, is_unfetched, settle


class _Try(Future[Any]):
    """Receives the answer to one request for the value."""

    __slots__ = ()

    def __del__(self) -> None:
        """Release nothing, because the task belongs to the original future."""


class LostValue:
    """The tries to fetch the value of one task after it was reported as lost."""

    def __init__(self, sequence: int, expect: Callable[[Future[Any]], None]) -> None:
        self._sequence = sequence
        self._expect = expect
        self._is_reported = False
        self._last: _Try | None = None

    def next_try(self, owner: Owner) -> Future[Any] | None:
        """The future that `result` has to use; None if it has to raise the first error."""
        with owner.ledger.link_lock:
            is_first, self._is_reported = not self._is_reported, True
            is_needed = self._last is None or self._last.has_failed()
            if is_needed and not is_first and owner.ledger.refusal is None:
                again = _Try(owner, 0)
                again.sequence = self._sequence
                settle(again, None, None, UNFETCHED, FINISHED)
                self._expect(again)
                self._last = again
            return self._last

    def is_back(self) -> bool:
        """Whether a try has fetched the value."""
        last = self._last
        return last is not None and not is_unfetched(last) and not last.has_failed()


def allow_tries(future: Future[Any], expect: Callable[[Future[Any]], None]) -> None:
    """The value of this future is lost. `expect` registers a future that waits for it again."""
    if not isinstance(future, _Try):
        set_lost(future, LostValue(future.sequence, expect))
