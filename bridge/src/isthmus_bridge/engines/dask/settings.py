"""Gives a node of a graph what its program has set with `dask.config.set`."""

from __future__ import annotations

import contextlib
import pickle
import threading
from importlib import import_module
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["call", "run_node"]

_ABSENT: Final = object()
_changing: Final = threading.RLock()
#: For each setting in use: its value before, its pickle, and the running nodes, which may end in any order.
_in_use: Final[dict[tuple[Any, ...], tuple[Any, bytes, set[object]]]] = {}


def call(settings: bytes, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call the function. `settings` is the pickle of a dict that has a pickled value for each path."""
    with _applied(settings):
        value = function(*args, **kwargs)
    return _awaited(settings, value) if isinstance(value, CoroutineType) else value


def run_node(settings: bytes, node_and_inputs: tuple[Any, list[Any]], *values: Any) -> Any:
    """Run a node of a graph that has gone to Dask whole."""
    node, inputs = node_and_inputs
    return call(settings, node, dict(zip(inputs, values, strict=True)))


async def _awaited(settings: bytes, coroutine: Any) -> Any:
    with _applied(settings):
        return await coroutine


@contextlib.contextmanager
def _applied(settings: bytes) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        try:
            config = import_module("dask.config")
        except ModuleNotFoundError:
            # Plain functions need no Dask on their worker, and then nothing can read the settings.
            pass
        else:
            for path, value in pickle.loads(settings).items():
                stack.enter_context(_setting(config, path, value))
        yield


@contextlib.contextmanager
def _setting(config: Any, path: tuple[Any, ...], value: bytes) -> Iterator[None]:
    own = object()
    with _changing:
        if path not in _in_use:
            _in_use[path] = (_exchange(config, config.config, path, pickle.loads(value)), value, set())
        before, shared, running = _in_use[path]
        if shared != value and pickle.loads(shared) != pickle.loads(value):
            raise RuntimeError(
                "tasks that run at once in one process cannot have different values for Dask's setting "
                f"{'.'.join(map(str, path))}. Give them one value, or workers with one thread"
            )
        running.add(own)
    try:
        yield
    finally:
        with _changing:
            running.remove(own)
            if not running:
                del _in_use[path]
                _exchange(config, config.config, path, before)


def _exchange(config: Any, section: dict[Any, Any], path: tuple[Any, ...], value: Any) -> Any:
    """Set a value, and return the one before. A section that becomes empty is removed."""
    name = config.canonical_name(path[0], section) if isinstance(path[0], str) else path[0]
    before = section.get(name, _ABSENT)
    if len(path) > 1:
        # A task may have returned the section itself.
        inner = dict(before) if isinstance(before, dict) else {}
        before = _exchange(config, inner, path[1:], value)
        value = inner or _ABSENT
    if value is _ABSENT:
        section.pop(name, None)
    else:
        section[name] = value
    return before
