"""Decides whether an ordinary function finds a running event loop.

`aiohttp.ClientSession()` fails without one, and `asyncio.run` or Django's queries fail with one. In Python,
the line's place in an `async def` decides, but all lines in Swift are alike. So a call has no loop, unless it
is in an asynchronous block, or is a function of asyncio or anyio.
"""

from __future__ import annotations

import contextlib
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.executors.objects import awaiting, scopes, top_level

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from isthmus_bridge.executors.objects.runners import Runner

_RUNS_A_LOOP = frozenset({"run", "run_forever", "run_until_complete"})

_shown: list[tuple[Any, Any]] = []
"""The loop and the task that the main thread's call sees as running, if any."""


def call(function: Any, args: Sequence[Any], kwargs: dict[str, Any], owns_block: bool) -> Any:
    """Call a function, with a running loop if it should have one."""
    if "asyncio" in sys.modules and (
        not scopes.is_main_thread() or sys.modules["asyncio"]._get_running_loop()
    ):
        return top_level.call(function, args, kwargs)
    own: Runner | None = None
    try:
        if "asyncio" in sys.modules:
            own = _prepare(function, owns_block)
        return top_level.call(function, args, kwargs)
    finally:
        if _shown:
            _hide()
        if own is not None:
            own.close()


def package_of(thing: Any) -> str:
    """The top-level package of a function or class."""
    return str(getattr(thing, "__module__", "")).partition(".")[0].lstrip("_")


def _prepare(function: Any, owns_block: bool) -> Runner | None:
    package = package_of(function)
    if len(scopes.opened) == 1 and not scopes.ROOT.runner and package not in {"asyncio", "anyio"}:
        return None
    chain = scopes.present().chain()
    if package in {"asyncio", "anyio"} and getattr(function, "__name__", "") in _RUNS_A_LOOP:
        return None
    if owns_block and (runner := chain[0].runner):
        _show(runner.loop, runner.task)
    elif package == "anyio" and not function.__module__.startswith("anyio.from_thread"):
        # anyio recognises asyncio by the current task.
        runner = awaiting.new_runner()
        _show(runner.loop, runner.task)
        return runner
    elif (package == "asyncio" and function.__module__ != "asyncio.runners") or any(
        one.runner for one in chain
    ):
        _show(awaiting.free_loop(), None)
    return None


def _show(loop: Any, task: Any) -> None:
    asyncio = sys.modules["asyncio"]
    _shown.append((loop, task))
    asyncio._set_running_loop(loop)
    if task is not None:
        asyncio._enter_task(loop, task)


def _hide() -> None:
    if scopes.is_main_thread():
        asyncio, (loop, task) = sys.modules["asyncio"], _shown.pop()
        if task is not None and asyncio.current_task(loop) is task:
            asyncio._leave_task(loop, task)
        asyncio._set_running_loop(None)


@contextlib.contextmanager
def hidden() -> Iterator[None]:
    """Free the loop for the calls that run while this one waits for a closure."""
    shown = _shown[:] if scopes.is_main_thread() else []
    if shown:
        _hide()
    try:
        yield
    finally:
        if shown:
            _show(*shown[0])


def explain(error: BaseException) -> None:
    """Add Swift's remedy to an error of asyncio."""
    text = str(error) if type(error) is RuntimeError else ""
    if text == "no running event loop":
        error.args = (f"{text}: in Swift, make the call inside python.withEventLoop",)
    elif text.endswith(("different loop", "different event loop")) and awaiting.is_running():
        remedy = "let the closure return, and await in a Swift task or an `async def`"
        error.args = (f"{text}. A Swift closure blocks the loop that calls it: {remedy}",)


def install(asyncio: Any) -> None:
    """Otherwise `get_event_loop` would make a loop that never runs."""
    if scopes.is_main_thread():
        asyncio.set_event_loop(awaiting.free_loop())
