"""Keeps Swift tasks out of a lock of `threading` that another one holds.

All calls run in one thread. So an `RLock` would let each of them in, and a call that waits for a `Lock` would
keep its holder from ever releasing it. Such a call raises an exception instead. Python has no hook for this,
so the methods that take a lock get a guard, from the first `with` block, closure or `acquire()` of Swift on.

A lock belongs to the block that has taken it, also through another context manager, or to the call that holds
it while it waits for a closure. A lock or condition taken with `acquire()` on its handle belongs to that
Swift task. The body of a block or closure, with the Swift tasks that inherit its task-local values, may take
its `RLock` again. If Python has other threads, they get 2 s to release a `Lock` or `Semaphore` before the
exception. With a timeout or without blocking, `acquire` returns False instead.

`logging` and `functools.cached_property` enter their own locks in any Swift task, so concurrent tasks can log
through a closure. The guards do not see the locks of other libraries, a semaphore taken with `acquire()`
outside a block, or an `acquire` method that Python code has stored in a variable.
"""

from __future__ import annotations

import atexit
import contextvars
import functools
import gc
import inspect
import sys
import threading
import time
import weakref
from types import MethodType
from typing import TYPE_CHECKING, Any

from isthmus_bridge.executors.objects import scopes
from isthmus_bridge.executors.objects.limits import LOCK_WAIT_SECONDS
from isthmus_bridge.executors.objects.scopes import opened

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_LOCK, _RLOCK = type(threading.Lock()), type(threading.RLock())
OWNED = (_LOCK, _RLOCK)
"""The locks that belong to the Swift task which calls `acquire()`. Threads often release a semaphore."""

TAKING = ("acquire", "__enter__")
_EXCLUSIVE = (_LOCK, threading.Semaphore)
#: These hold an `RLock` while they call a handler or a cached property, which may be a closure. They stay
#: correct if another call enters meanwhile, and their callers do not know of the lock.
_TOLERANT = {"logging", "functools"}

entered: dict[scopes.Scope, Any] = {}
"""The open blocks whose manager is a lock."""

acquired: dict[Any, int] = {}
"""The locks that Swift has taken with `acquire()`, and the number of the Swift task."""

_takers: weakref.WeakKeyDictionary[Any, scopes.Scope] = weakref.WeakKeyDictionary()
"""The scope in which the main thread has last taken a lock. It may have released the lock since."""

_task = contextvars.ContextVar("isthmus_task", default=0)


def of_manager(manager: Any) -> Any:
    """The lock that a context manager is or stands for, or None."""
    if isinstance(manager, threading.Condition):
        return vars(manager)["_lock"]
    if isinstance(manager, (_RLOCK, *_EXCLUSIVE)):
        return manager
    # Other libraries imitate these, and take all Swift tasks for one thread. A semaphore may let several in.
    has = functools.partial(inspect.getattr_static, manager, default=None)
    is_lock = has("acquire") and has("release") and not has("__aenter__") and not has("get_value")
    return manager if is_lock else None


def _is_taken(lock: Any) -> bool:
    """An `RLock` counts only if this thread has it."""
    if isinstance(lock, threading.Semaphore):
        return bool(vars(lock).get("_value") == 0)
    return bool(lock.locked() if type(lock) is _LOCK else lock._is_owned())


def is_held_by_other(lock: Any) -> bool:
    """Whether the running code can get this lock only after Swift has made further calls."""
    chain = scopes.present().chain()
    blocks = [scope for scope, held in entered.items() if held is lock]
    if not isinstance(lock, (_RLOCK, *_EXCLUSIVE)):
        # Of the lock of another library, only the blocks are known.
        return any(one not in chain for one in blocks)
    if not _is_taken(lock):
        return False
    if blocks and isinstance(lock, _EXCLUSIVE):
        return True
    if (task := acquired.get(lock)) is not None:
        return task != _task.get()
    taker = _takers.get(lock)
    return taker is not None and taker.chain()[0] not in chain


def _note_taker(lock: Any) -> None:
    acquired.pop(lock, None)
    if scopes.is_main_thread():
        _takers[lock] = scopes.present()
    else:
        _takers.pop(lock, None)


def acquire(lock: Any, task: int, args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    """Take a lock for a Swift task."""
    install()
    is_again = type(lock) is _RLOCK and _is_taken(lock)
    if (has_it := lock.acquire(*args, **kwargs)) and not is_again:
        acquired[lock] = task
    return has_it


def run_as(task: int, function: Callable[..., Any], *args: Any) -> Any:
    """Call a function for a Swift task, which may have `acquired` locks."""
    for lock in list(acquired):
        if not _is_taken(lock):
            acquired.pop(lock, None)
    token = _task.set(task)
    try:
        return function(*args)
    finally:
        _task.reset(token)


class _Guard:
    """Stands for a method that takes a lock.

    If nothing is in the way, the caller gets the original method. In a wrapper, a request to stop could come
    after the lock was taken and before the `with` statement has begun, and the lock would never be released.
    """

    def __init__(self, method: Any) -> None:
        self._method = method

        @functools.wraps(method, ("__name__", "__qualname__", "__doc__"), ())
        def guarded(lock: Any, /, *args: Any, **kwargs: Any) -> Any:
            is_reentrant = isinstance(lock, _RLOCK)
            is_again = is_reentrant and _is_taken(lock)
            # Finalizers and threads run outside of all scopes.
            if scopes.is_main_thread() and scopes.current.get(None) is not None and is_held_by_other(lock):
                seconds = _patience(*args, **kwargs)
                if is_reentrant and sys._getframe(1).f_globals.get("__name__") not in _TOLERANT:
                    if seconds is None:
                        raise RuntimeError(_refusal(lock))
                    time.sleep(seconds)
                    return False
                if not is_reentrant and seconds is None:
                    # Any thread may release such a lock.
                    if not method(lock, True, LOCK_WAIT_SECONDS if threading.active_count() > 1 else 0):
                        raise RuntimeError(_refusal(lock))
                    _note_taker(lock)
                    return True
            if (has_it := method(lock, *args, **kwargs)) and not is_again:
                _note_taker(lock)
            return has_it

        self._guarded = guarded

    def __get__(self, lock: Any, _owner: type | None = None) -> Any:
        if lock is None:
            return self._guarded
        if len(opened) > 1 or acquired:
            if not _is_taken(lock):
                _note_taker(lock)
            elif not isinstance(lock, _RLOCK) or is_held_by_other(lock):
                return MethodType(self._guarded, lock)
        return self._method.__get__(lock)


def _patience(blocking: bool = True, timeout: float | None = None) -> float | None:
    """How long `acquire` waits with these arguments. None is for ever."""
    return (None if timeout is None or timeout < 0 else timeout) if blocking else 0


def _refusal(lock: Any) -> str:
    return (
        f"a Swift task holds this {type(lock).__name__}, and this call cannot wait for it, because all calls "
        "of an interpreter share one thread. Take it in Swift with `lock.with { ... }`, which waits, and use "
        "an RLock if the calls in that block take it again. Or let one Python function without a closure do "
        "all that needs the lock"
    )


def _acquire_of_condition(condition: threading.Condition) -> Any:
    # A condition keeps the method of its lock, so that would pass the guard only once.
    kept = vars(condition)["acquire"]
    lock = getattr(kept, "__self__", None)
    return lock.acquire if lock is not None and type(lock) in OWNED else kept


def _replace(kind: type, name: str, member: Any) -> None:
    import ctypes

    # The compiled classes refuse assignments, and show their dict only through a proxy.
    (members,) = gc.get_referents(vars(kind))
    members[name] = member
    ctypes.PYFUNCTYPE(None, ctypes.py_object)(("PyType_Modified", ctypes.pythonapi))(kind)


@functools.cache
def install() -> None:
    """Put the guards in place. They stay, and cost little while no block is open and no call may wait."""
    for kind in (_RLOCK, *_EXCLUSIVE):
        for name in TAKING:
            if type(method := vars(kind)[name]) is not _Guard:
                _replace(kind, name, _Guard(method))
                # Finalizers may still take locks when Python has cleared this module.
                atexit.register(_replace, kind, name, method)
    if "acquire" not in vars(threading.Condition):
        guard = property(_acquire_of_condition, lambda one, method: vars(one).update(acquire=method))
        _replace(threading.Condition, "acquire", guard)
        atexit.register(delattr, threading.Condition, "acquire")
