"""The class that joblib calls."""

from __future__ import annotations

import copy
import hashlib
import math
import os
from typing import Any

import cloudpickle
from joblib.parallel import AutoBatchingMixin, FallbackToBackend, ParallelBackendBase, SequentialBackend

import isthmus

from .._views import estimated_slots, known_slots
from . import limits
from .batch import Initializer
from .dispatch import Callback, Dispatch


class IsthmusBackend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    """Runs each batch of a `Parallel` call as a task. See `isthmus.ml.joblib`."""

    supports_retrieve_callback = True
    supports_inner_max_num_threads = True

    def __init__(self, client: Any = None, slots: int | None = None, **settings: Any) -> None:
        client = None if client is None else isthmus.choose_client(client)
        if slots is not None and (type(slots) is not int or slots < 1):
            raise ValueError(f"slots must be a positive integer, not {slots!r}")
        super().__init__(**settings)
        self.parallel: Any = None
        self._view, self._given_slots = client, slots
        self._dispatch: Dispatch | None = None
        self._initializer: Initializer | None = None
        self._writable_bytes_max = math.inf
        self._nested: Any = None
        self._ahead = 0
        self._is_short = False

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        """How many batches run at once."""
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is None:
            return 1
        if n_jobs > 0:
            return n_jobs
        # With 1, joblib would make the calls in this process.
        slots = self._given_slots or estimated_slots(self._current_view())
        return max(slots + 1 + n_jobs, 2 if n_jobs == -1 else 1)

    def configure(self, n_jobs: int = 1, parallel: Any = None, *_: Any, **settings: Any) -> int:
        """Prepare for the calls of one `Parallel`."""
        jobs = self.effective_n_jobs(n_jobs)
        if jobs == 1:
            raise FallbackToBackend(SequentialBackend(nesting_level=self.nesting_level))
        if self.parallel is not parallel:
            # All `Parallel` objects of a block get one backend, but their generators may overlap.
            own = copy.copy(self)
            own.parallel, own._dispatch = parallel, None
            raise FallbackToBackend(own)
        self._initializer = _initializer(self.backend_kwargs | settings)
        # With other settings, loky also lets a call write to its copy of an array.
        is_limited = settings.get("max_nbytes") is not None and settings.get("mmap_mode") == "r"
        self._writable_bytes_max = settings["max_nbytes"] if is_limited else math.inf
        return jobs

    def start_call(self) -> None:
        """A call of the `Parallel` begins."""
        self.stop_call()
        # joblib keeps the unsent batches of a call that has failed, and would add their values to this one's.
        unsent = getattr(self.parallel, "_ready_batches", None)
        while unsent is not None and not unsent.empty():
            unsent.get_nowait()
        view, jobs = self._current_view(), self.parallel.n_jobs
        slots = self._given_slots or known_slots(view)
        # Where the slots are the limit, batches wait in the cluster, which saves a round trip for each.
        is_limited = jobs != -1 and (slots is None or self.effective_n_jobs(jobs) < slots)
        running_max = self.effective_n_jobs(jobs) if is_limited else None
        may_read_ahead = self.parallel.pre_dispatch == "2 * n_jobs" and self.parallel.batch_size != "auto"
        self._ahead, self._is_short = 0, False
        if may_read_ahead and not is_limited and not self.parallel.return_generator:
            self._ahead = limits.AHEAD_PER_JOB * self.effective_n_jobs(jobs)
        level = (self.nesting_level or 0) + 1
        threads, self._nested = self._thread_variables(), None
        preparation = (threads, self._initializer) if threads or self._initializer else None
        self._dispatch = Dispatch(
            view, level, preparation, running_max, self._read_ahead, self._writable_bytes_max
        )

    def get_nested_backend(self) -> Any:
        """joblib asks for each batch, although `run_batch` makes its own."""
        self._nested = self._nested or super().get_nested_backend()
        return self._nested

    def submit(self, func: Any, callback: Callback | None = None) -> None:
        """Run a batch."""
        dispatch = self._dispatch
        if dispatch is not None and callback is not None:
            dispatch.add(func.items, callback)

    def retrieve_result_callback(self, out: Any) -> Any:
        """The values of a batch that has ended."""
        return out.result()

    def batch_completed(self, batch_size: int, duration: float) -> None:
        """Learn how long batches take."""
        self._is_short = self._is_short or duration < limits.SHORT_BATCH_SECONDS
        super().batch_completed(batch_size, duration)

    def stop_call(self) -> None:
        """A call of the `Parallel` has ended."""
        dispatch, self._dispatch = self._dispatch, None
        if dispatch is not None:
            dispatch.stop()

    def abort_everything(self, ensure_ready: bool = True) -> None:  # noqa: ARG002 - it stays ready
        """Stop the tasks of this call. Other tasks of the client go on."""
        self.stop_call()

    def terminate(self) -> None:
        """The `Parallel` is no longer used."""
        self.stop_call()
        self.reset_batch_stats()

    def _read_ahead(self) -> None:
        """Keep one more batch under way. joblib has no public way to widen `pre_dispatch` during a call."""
        if self._ahead and self._is_short:
            self._ahead -= 1
            with self.parallel._lock:
                if self._dispatch is not None and self.parallel._original_iterator is not None:
                    self.parallel.dispatch_next()

    def _current_view(self) -> Any:
        return self._view or isthmus.get_client()

    def _thread_variables(self) -> dict[str, str]:
        """As with loky: `inner_max_num_threads`, or else what this process has been given."""
        names = self.MAX_NUM_THREADS_VARS
        if self.inner_max_num_threads is not None:
            return dict.fromkeys(names, str(self.inner_max_num_threads))
        if isthmus.get_task() is not None:
            return {}  # its variables are its worker's, and other workers have their own
        return {name: os.environ[name] for name in names if name in os.environ}


def _initializer(settings: dict[str, Any]) -> Initializer | None:
    function, args = settings.get("initializer"), tuple(settings.get("initargs", ()))
    if function is None:
        return None
    if not callable(function):
        raise TypeError(f"initializer must be callable, not {type(function).__name__}")
    return hashlib.sha256(cloudpickle.dumps((function, args))).digest(), function, args
