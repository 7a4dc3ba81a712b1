"""Keeps the caches of `lru_cache` functions that were sent by value, for each session of an executor.

Such a function may arrive with every task, for example inside a new `partial`. It then has the same stamp as
long as nothing that it captures has changed in the client, and all copies with one stamp share a cache.
"""

from __future__ import annotations

import functools
import threading
import weakref
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import CACHES_KEPT_MAX
from isthmus_bridge.pickles.namespaces import loading

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Stamp", "forget_session", "kept"]

Stamp = tuple[str, bytes]
"""A name that later versions of the function have too, and the digest of this version."""

_wrappers: weakref.WeakValueDictionary[tuple[int, bytes], Any] = weakref.WeakValueDictionary()
_targets: weakref.WeakValueDictionary[tuple[int, bytes], Any] = weakref.WeakValueDictionary()
"""By session and digest: the wrappers that still exist, and the `partial` through which each one calls."""

_recent: dict[int, dict[str, Any]] = {}
"""By session and name: the wrappers that arrived last. Nothing else holds one that is in a closure."""


class _Target:
    """Lets a wrapper call the newest copy of its function, which shares its closure with the task.

    It is a `namespaces.Space`, so that this happens only when the whole pickle has been loaded.
    """

    def __init__(self, wrapper: Any, target: Any) -> None:
        self.given: dict[str, object] = {}
        self.values: dict[str, Any] = {}
        self._wrapper, self._target = wrapper, target

    def begin(self, name: str, value: Any) -> None:  # noqa: ARG002
        """Call this function from now on."""
        self._target.__setstate__((value, (), {}, None))
        functools.update_wrapper(self._wrapper, value)

    renew = put = begin


def kept(function: Callable[..., Any], parameters: dict[str, Any], stamp: Stamp | None) -> Any:
    """The `lru_cache` wrapper of a function. Called during unpickling."""
    session = loading.session
    if stamp is None or session is None or loading.thread != threading.get_ident():
        return functools.lru_cache(**parameters)(function)
    name, digest = stamp
    key = session, digest
    wrapper, target = _wrappers.get(key), _targets.get(key)
    if wrapper is None or target is None:
        # Unlike a function in between, it appears in no traceback and does not count as recursion.
        target = _targets[key] = functools.partial(function)
        wrapper = _wrappers[key] = functools.lru_cache(**parameters)(target)
        functools.update_wrapper(wrapper, function)
    loading.found.append((_Target(wrapper, target), {"function": function}, lambda *_: digest))
    recent = _recent.setdefault(session, {})
    recent.pop(name, None)
    recent[name] = wrapper
    if len(recent) > CACHES_KEPT_MAX:
        del recent[next(iter(recent))]
    return wrapper


def forget_session(session: int) -> None:
    """Drop the caches of a session."""
    _recent.pop(session, None)
    for key in [key for key in _wrappers if key[0] == session]:
        _wrappers.pop(key, None)
