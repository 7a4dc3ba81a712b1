"""Notices the futures, references and other handles of Dask and Ray while a call is pickled.

So they are found at any depth, and calls without them pay nothing. Whoever gets `HandleError` pickles the
call again inside a `Tie`; see `_tasks.ties.values`.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Protocol

from isthmus_bridge.pickles import arrays

from ...errors import IsthmusError
from .packing import PROTOCOL, is_packing

if TYPE_CHECKING:
    from isthmus_bridge.tasks.references import Origin

#: Each engine with the package that defines its handles.
_PACKAGES: Final = {"dask": "distributed", "ray": "ray"}


class OfEngine(Protocol):
    """What the module `handles` of an engine provides."""

    @property
    def CLASSES(self) -> Iterable[tuple[str, str, bool]]:  # noqa: N802 - it is a constant of a module
        """The module and the name of each class of handles, and whether it stands for a value."""

    def is_connected(self, handle: Any) -> bool:
        """Whether this process can ask the engine about the handle."""

    def origin_of(self, handle: Any) -> Origin:
        """Where the value of the handle is."""

    def value_of(self, handle: Any) -> Any:
        """Wait for the value of the handle."""

    def cause_of(self, error: Exception) -> BaseException:
        """What the task has raised, if `value_of` has raised this."""


def of_engine(name: str) -> OfEngine:
    """Only a program that has imported the engine pays for this import."""
    if name == "ray":
        from ..._engines.ray import handles as of_ray

        return of_ray
    from ..._engines.dask import handles as of_dask

    return of_dask


class HandleError(IsthmusError, TypeError):
    """A call contains an object of an engine."""


class _Thread(threading.local):
    reduce: Callable[[str, bool, Any], Any] | None = None


current: Final = _Thread()


@contextmanager
def reduced_by(reduce: Callable[[str, bool, Any], Any]) -> Iterator[None]:
    """Let this function pickle handles. It gets the engine, whether it stands for a value, and the handle."""
    outer, current.reduce = current.reduce, reduce
    try:
        yield
    finally:
        current.reduce = outer


def _reduce(engine: str, is_value: bool, handle: Any) -> Any:
    if current.reduce is not None:
        return current.reduce(engine, is_value, handle)
    if is_packing():
        raise HandleError(f"{handle!r} belongs to {engine.capitalize()}, and cannot be used here")
    return handle.__reduce_ex__(PROTOCOL)


def _reducers() -> dict[Any, Callable[[Any], Any]]:
    return {
        getattr(sys.modules.get(module), name, None): partial(_reduce, engine, is_value)
        for engine, package in _PACKAGES.items()
        if package in sys.modules
        for module, name, is_value in of_engine(engine).CLASSES
    }


arrays.more_reducers.append(_reducers)
