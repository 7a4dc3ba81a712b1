"""The method that removes results of cached tasks."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .._base.threaded import awaitable
from .._task import TaskFunction

if TYPE_CHECKING:
    from .._submitter import Submitter
    from ..options import TaskOptions


class CachedMethods:
    """Part of a client and of its views."""

    _submitter: Submitter
    _task_options: TaskOptions

    def _leave_parent(self) -> None:
        raise NotImplementedError

    def clear_cached(self, fn: Callable[..., Any], /) -> int:
        """Remove the stored results of a function, for all arguments and versions. Returns their number.

        They are removed where `submit` would store them, so name a directory as for a call:
        `client.options(cache="results/").clear_cached(fn)`. Without the option `cache`, here or on the
        function, it is the cache of the cluster. A directory is cleared by a task on each worker.
        """
        self._leave_parent()
        asked = self._task_options
        options = fn.merged_options(asked) if isinstance(fn, TaskFunction) else asked
        count: int = self._submitter.cached().clear(fn, options)
        return count

    clear_cached_async = awaitable(clear_cached)
