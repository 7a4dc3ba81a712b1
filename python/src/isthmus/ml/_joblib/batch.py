"""What an executor does with one batch of calls."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager
from typing import Any, Final

from joblib import parallel_config
from joblib.parallel import SequentialBackend, ThreadingBackend

#: The variables that limit pools of threads, with the names of their libraries in threadpoolctl.
_LIBRARIES: Final = {
    "OMP_NUM_THREADS": ("libomp", "libiomp", "libgomp"),
    "OPENBLAS_NUM_THREADS": ("libopenblas", "libscipy_openblas"),
    "MKL_NUM_THREADS": ("libmkl_rt",),
    "BLIS_NUM_THREADS": ("libblis",),
}
#: The digest of the last initializer that has run in this process.
_initialized: Final = [b""]
_initializing: Final = threading.Lock()

#: A digest, a function and its arguments.
Initializer = tuple[bytes, Callable[..., object], tuple[Any, ...]]


def run_batch(calls: list[Any], level: int) -> list[Any]:
    """Make the calls. As with loky, a `Parallel` in them uses threads, and deeper ones run in sequence."""
    nested = (ThreadingBackend if level <= 1 else SequentialBackend)(nesting_level=level)
    with parallel_config(backend=nested):
        return [function(*args, **kwargs) for function, args, kwargs in calls]


def run_prepared_batch(
    calls: list[Any], level: int, threads: dict[str, str], initializer: Initializer | None, *_: bool
) -> list[Any]:
    """Like `run_batch`, with variables that limit threads, and after the initializer.

    Stored tasks may have one more argument.
    """
    with _thread_limits({name: count for name, count in threads.items() if os.environ.get(name) != count}):
        if initializer is not None:
            _initialize(*initializer)
        return run_batch(calls, level)


def _initialize(digest: bytes, function: Callable[..., object], args: tuple[Any, ...]) -> None:
    with _initializing:
        if _initialized[0] != digest:
            _initialized[0] = b""
            function(*args)
            _initialized[0] = digest


@contextmanager
def _thread_limits(variables: dict[str, str]) -> Generator[None]:
    """The variables count for libraries and processes that start later, threadpoolctl for loaded ones."""
    with ExitStack() as undo:
        for name, count in variables.items():
            if name in os.environ:
                undo.callback(os.environ.__setitem__, name, os.environ[name])
            else:
                undo.callback(os.environ.pop, name, None)
            os.environ[name] = count
        counts = {
            library: int(count)
            for name, count in variables.items()
            if count.isdecimal()
            for library in _LIBRARIES.get(name, ())
        }
        if counts:
            try:
                from threadpoolctl import threadpool_limits
            except ImportError:
                pass  # loky does without it, too
            else:
                undo.enter_context(threadpool_limits(counts))
        yield
