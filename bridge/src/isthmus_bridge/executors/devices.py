"""Sets the gpus that the tasks of this process may use.

Libraries read the environment only once, so a process serves one set of gpus for its whole life. The set is
defined before the first task and before the initializer of its session.
"""

from __future__ import annotations

import os

from isthmus_bridge.base.gpus import VARIABLES

__all__ = ["VARIABLES", "current", "use"]

_current: tuple[str, ...] = ()


def use(names: str) -> None:
    """Set the gpus of all further tasks, in the format of `CUDA_VISIBLE_DEVICES`."""
    global _current  # noqa: PLW0603 - one set per process is the point
    _current = tuple(names.split(","))
    for variable in VARIABLES:
        if os.environ.get(variable) != names:
            os.environ[variable] = names


def current() -> tuple[str, ...]:
    """The gpus of the tasks of this process."""
    return _current
