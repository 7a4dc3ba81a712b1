"""Warns when a Swift task calls the interpreter while the `with` block of another task is open.

All calls run in one thread, so a library that tells its callers apart by their thread takes all Swift tasks
for one. The call then becomes a part of the other task's transaction. Waiting for the block would hang if its
body waits for that call, and only the program knows which objects the two share.

The body of a block and its child tasks count as one task, until a child opens a block of its own. Reading an
attribute or a value, importing, and waiting for a lock do not count as calls. The blocks of asyncio, anyio,
`decimal`, NumPy, `warnings`, and PyTorch's modes cause no warning. A warning goes to standard error, or with
`forwardOutput: false` to the client's logger if it has one.
"""

from __future__ import annotations

import dis
import functools
import os
import sys
import warnings
from typing import TYPE_CHECKING, Any

from isthmus_bridge.executors.objects import scopes, settings, table
from isthmus_bridge.executors.objects.limits import WITH_PLACES_KEPT_MAX

if TYPE_CHECKING:
    from types import CodeType, FrameType

#: The managers of these modules set only what `scopes` or asyncio keep apart for each task.
_ISOLATED = (
    "anyio", "asyncio", "decimal", "numpy", "torch.amp", "torch.autograd.grad_mode", "torch.device",
    # `withEventLoop` enters it.
    "contextlib.AsyncExitStack",
)  # fmt: skip

EAGER = {
    "set_grad_enabled": "torch",
    "parallel_config": "joblib",
    "parallel_backend": "joblib",
    "set": "dask",
}
"""The classes of managers that change their settings when they are made, and may be left twice."""

unentered: dict[int, tuple[int, scopes.Scope]] = {}
"""The handles of such managers whose `with` has not begun, with the task and scope that made them."""

_seen_early: set[int] = set()
"""Those handles after another task has made a call. Without a `with`, the setting was meant for all."""

watched: dict[scopes.Scope, str] = {}
"""The open blocks that other tasks could disturb, and the names of their managers."""

with_modes: set[CoroutineModes] = set()
"""The suspended coroutines that have changed a mode of PyTorch, and not restored it yet."""

_warned: set[str] = set()

_IN_TRANSACTION = (
    "the call may have become a part of that task's transaction, as with sqlite3 or diskcache. If the tasks "
    "share such an object, put each use of it into `lock.with { ... }` on one threading.RLock, or give each "
    "task its own client.makeInterpreter()"
)
_IN_MODE = "the call runs in that mode too. Enter the mode with Swift's `with` around the coroutine's call"
_BEFORE_BLOCK = (
    "the call ran with that setting too. Make and enter such a manager inside `lock.with { ... }` on a "
    "threading.RLock that all tasks use, or choose one that waits for its `with`, such as torch.no_grad()"
)


class CoroutineModes:
    """Follows the modes of PyTorch through the steps of one coroutine.

    They cannot be hidden while it waits, because the asyncio tasks that it waits for rely on them.
    """

    def __init__(self) -> None:
        self._before_step: tuple[Any, ...] = ()
        self._original: tuple[Any, ...] = ()

    def resume(self) -> None:
        """The coroutine is about to run."""
        with_modes.discard(self)
        self._before_step = settings.torch_modes()

    def suspend(self) -> None:
        """The coroutine has begun to wait."""
        original = self._original or self._before_step
        self._original = () if not original or original == settings.torch_modes() else original
        if self._original:
            with_modes.add(self)


def name_if_shared(maker: Any) -> str | None:
    """The name of the class or function of a manager; None if it has no state that other tasks could see."""
    # Its module depends on the version of Python.
    if maker is warnings.catch_warnings:
        return None
    name = f"{getattr(maker, '__module__', '')}.{getattr(maker, '__qualname__', 'a context manager')}"
    return None if any(f"{name}.".startswith(f"{one}.") for one in _ISOLATED) else name


def is_eager(kind: type) -> bool:
    """Whether a manager of this class takes effect before it is entered."""
    return EAGER.get(kind.__name__) == settings.package_of(kind)


def note_caller(caller: int) -> None:
    """This Swift task is about to run code, which sees what the managers in `unentered` have set."""
    chain = scopes.present().chain()
    _seen_early.intersection_update([one for one in _seen_early if one in table.objects])
    for handle, (maker, scope) in list(unentered.items()):
        if handle not in table.objects:
            unentered.pop(handle, None)
        elif caller != maker and scope in chain:
            unentered.pop(handle, None)
            _seen_early.add(handle)


def note_entry(handle: int) -> None:
    """The manager of this handle is about to be entered, so its setting was meant only for the block."""
    unentered.pop(handle, None)
    if handle in _seen_early and "early" not in _warned:
        name = type(table.objects.get(handle)).__name__
        _warn("early", f"another task had made a manager {name}, but not entered it yet", _BEFORE_BLOCK)


def note_call() -> None:
    """The running Swift task is about to run code that may use what another task has in a block."""
    if not scopes.is_main_thread():
        return
    chain = scopes.present().chain()
    if "block" not in _warned and (names := [name for one, name in watched.items() if one not in chain]):
        _warn("block", f"another task's `with` block on {names[-1]} was open", _IN_TRANSACTION)
    is_waiting = any(type(one) is scopes.CallScope and one not in chain for one in scopes.opened.values())
    if is_waiting and "closure" not in _warned and (frame := _waiting_in_with(chain)):
        place = f"{frame.f_code.co_name} ({frame.f_code.co_filename}, line {frame.f_lineno})"
        waited = f"another task's call waited for a closure inside a `with` block of {place}"
        _warn("closure", waited, _IN_TRANSACTION)
    if with_modes and "mode" not in _warned:
        _warn("mode", "a coroutine waited inside torch.no_grad() or another mode of PyTorch", _IN_MODE)


def _warn(kind: str, circumstance: str, consequence: str) -> None:
    _warned.add(kind)
    # A filter could hide a Python warning, and a block may have replaced `sys.stderr`. The Swift client knows
    # the first three words, and logs the line even if it prints no output.
    text = (
        f"isthmus: this interpreter was called by one Swift task while {circumstance}. All tasks share one "
        f"Python thread, so {consequence}. This is reported once.\n"
    )
    # The output so far may end in the middle of a line.
    os.write(2, f"\n{text}".encode(errors="replace"))


def _waiting_in_with(chain: list[scopes.Scope]) -> FrameType | None:
    """A frame inside a `with` statement, of a call that waits below this one and belongs to another task."""
    frame: FrameType | None = sys._getframe()
    found = None
    while frame is not None:
        if frame.f_code is scopes.CallScope.call.__code__:
            if found is not None and frame.f_locals["self"] not in chain:
                return found
            found = None
        elif found is None and not str(frame.f_globals.get("__name__")).startswith("isthmus_bridge."):
            found = frame if _is_in_with(frame.f_code, frame.f_lasti) else None
        frame = frame.f_back
    return None


@functools.lru_cache(WITH_PLACES_KEPT_MAX)
def _is_in_with(code: CodeType, offset: int) -> bool:
    bytecode: Any = dis.Bytecode(code)
    if sys.version_info < (3, 11):
        return any(one.opname == "SETUP_WITH" and one.offset <= offset < one.argval for one in bytecode)
    names = {one.offset: one.opname for one in bytecode}
    # An instruction has only its innermost handler, whose own code has the next one.
    unvisited = list(bytecode.exception_entries)
    while entry := next((one for one in unvisited if one.start <= offset < one.end), None):
        unvisited.remove(entry)
        offset = entry.target
        if names.get(offset + 2) == "WITH_EXCEPT_START":
            return True
    return False
