"""Makes the threads of `study.optimize` behave like the one that has called it."""

from __future__ import annotations

import contextvars
from collections.abc import Callable
from functools import cache, wraps
from importlib import import_module
from typing import Any, Final

import optuna

from isthmus_bridge.base import oldest

#: Earlier versions may never look at the threads of the last trials.
_RAISES_ALL_SINCE: Final = (5, 1)


class InContext:
    """A function that has its creator's context variables in any thread, and so its client and its task."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._inner, self._variables = function, contextvars.copy_context()
        #: If it is an objective: what has ended the threads of its trials; see `note_errors`.
        self.errors: list[BaseException] = []

    def __call__(self, *args: Any) -> Any:
        return self._variables.copy().run(self._inner, *args)


@cache
def note_errors() -> None:
    """Wraps the whole thread: the error may also be that of a callback, the sampler or the storage."""
    if oldest.numbers(optuna.__version__) >= _RAISES_ALL_SINCE:
        return
    module: Any = import_module("optuna.study._optimize")
    plain = module._optimize_sequential

    @wraps(plain)
    def run(study: Any, func: Any, *args: Any, **kwargs: Any) -> Any:
        try:
            return plain(study, func, *args, **kwargs)
        except BaseException as error:
            if isinstance(func, InContext):
                func.errors.append(error)
            raise

    module._optimize_sequential = run
