"""Makes a worker process of an engine behave like an executor while calls run in it.

It also recognises the failures that are caused by the remaining differences.
"""

from __future__ import annotations

import builtins
import functools
import multiprocessing
import os
import signal
import sys
import threading
from multiprocessing.process import AuthenticationString  # type: ignore[attr-defined]
from types import CodeType
from typing import TYPE_CHECKING, Any

from isthmus_bridge.runtime.engine_calls import ONLY_NATIVE
from isthmus_bridge.tasks.children import adapt

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["Shutdown", "causes", "children", "engine_state", "foreseen_limit", "limit_behind"]

_ENDING_SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGINT)
_NEEDS_MAIN_THREAD = ("only works in main thread", "There is no current event loop in thread 'isthmus-call'")
"""Parts of the messages of `signal` and `asyncio`, which have no exception classes for this."""
_CLIENT_FUNCTIONS = frozenset({"current", "get_client", "dask_get"})
_GROUP: Any = getattr(builtins, "BaseExceptionGroup", ())
"""Python 3.10 has none."""


class _Children:
    """A context manager in which `multiprocessing` works as in a main program. Threads may share it.

    The workers of Dask and Celery are daemonic, which forbids children. A worker that was spawned has also
    inherited this start method, with which a child cannot run a local function.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._users = 0
        self._other: tuple[bool, bytes, str | None] | None = None
        """The settings that are not in effect: those of the engine while calls run, and the reverse."""

    def __enter__(self) -> None:
        with self._lock:
            adapt()
            self._users += 1
            if self._users == 1:
                self._exchange()

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._users -= 1
            if self._users == 0:
                self._exchange()

    def _exchange(self) -> None:
        """Exchange the settings, so that those of an initializer last, and the engine keeps its own."""
        # The property `daemon` cannot be set once a process has started.
        config = vars(multiprocessing.current_process())["_config"]
        now = config.get("daemon", False), config["authkey"], multiprocessing.get_start_method(True)
        # Celery's key has a class of billiard, which refuses to be sent to a child of `multiprocessing`.
        wanted = self._other or (False, AuthenticationString(config["authkey"]), None)
        config["daemon"], config["authkey"], method = wanted
        multiprocessing.set_start_method(method, force=True)
        self._other = now


children = _Children()


class Shutdown:
    """A context manager for the main thread that notices when the engine ends this process.

    The handlers of Ray and Celery raise `SystemExit` in whatever code is running. Only its origin tells it
    from that of a task. It is raised again at the end, so that the engine sees its worker go.
    """

    def __init__(self) -> None:
        self.error: BaseException | None = None
        self._handlers: dict[int, Any] = {}
        self._pid = os.getpid()

    def __enter__(self) -> None:
        for number in _ENDING_SIGNALS:
            handler = signal.getsignal(number)
            if callable(handler):
                self._handlers[number] = handler
                signal.signal(number, self._on_signal)

    def __exit__(self, *_: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        if self.error is not None:
            raise self.error

    def _on_signal(self, number: int, frame: Any) -> None:
        if os.getpid() != self._pid and number != signal.SIGINT:
            # This is a child of the task, which `Pool.terminate` expects to end at once.
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        try:
            self._handlers[number](number, frame)
        except (SystemExit, KeyboardInterrupt) as error:
            self.error = error
            raise


def causes(error: BaseException) -> Iterator[BaseException]:
    """An exception and all that it wraps, each once: causes, contexts and the members of groups."""
    waiting: list[Any] = [error]
    seen = set()
    while waiting:
        one = waiting.pop()
        if one is not None and id(one) not in seen:
            seen.add(id(one))
            yield one
            waiting += [one.__context__, one.__cause__]
            if isinstance(one, _GROUP):
                waiting += one.exceptions


def engine_state() -> tuple[Any, dict[str, Any]] | None:
    """The state that Dask keeps per thread, for example the key of the task."""
    module = sys.modules.get("distributed.worker")
    state = getattr(module, "thread_state", None)
    return None if state is None else (state, dict(state.__dict__))


def limit_behind(error: BaseException) -> str:
    """The limit of the engine that may have caused this exception of a call; empty if there is none."""
    return next(filter(None, map(_limit_of, causes(error))), "")


def _limit_of(error: BaseException) -> str:
    if isinstance(error, ImportError):
        return f"a worker of the engine cannot import what this task needs: {error}"
    text = error.args[0] if len(error.args) == 1 and isinstance(error.args[0], str) else ""
    if text.endswith(ONLY_NATIVE):
        # It may come from a child process, which cannot note the limit here.
        return text
    is_beside = threading.current_thread() is not threading.main_thread()
    if is_beside and any(words in text for words in _NEEDS_MAIN_THREAD):
        return f"code that needs the main thread {ONLY_NATIVE}"
    return ""


def foreseen_limit(function: Any) -> str:
    """The limit that a function will probably meet, according to its own code; empty if there is none.

    This is for calls that cannot be moved once they have started.
    """
    while isinstance(function, functools.partial):
        function = function.func
    code = getattr(function, "__code__", None)
    if not isinstance(code, CodeType):
        return ""
    names, space = _names(code), getattr(function, "__globals__", {})
    for name in names & _CLIENT_FUNCTIONS:
        if "isthmus" in names or str(getattr(space.get(name), "__module__", "")).startswith("isthmus."):
            return f"the client of a task {ONLY_NATIVE}"
    return ""


def _names(code: CodeType) -> set[str]:
    inner = (_names(one) for one in code.co_consts if isinstance(one, CodeType))
    return {*code.co_names, *code.co_freevars}.union(*inner)
