"""Keeps a debugger within its task: the same thread also runs the executor's loop, and other tasks.

It uses `sys.settrace`, because `sys.monitoring` has one debugger for the whole process.
"""

from __future__ import annotations

import bdb
import contextlib
import functools
import linecache
import os
import sys
import threading
import weakref
from typing import TYPE_CHECKING, Any, Final, cast

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.runtime import guests, task_end
from isthmus_bridge.runtime.debugging import channel, debugger, messages, streams
from isthmus_bridge.runtime.debugging.frames import is_of_bridge
from isthmus_bridge.runtime.debugging.messages import Unanswered

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import FrameType

#: Modules outside the bridge that call the code of a task.
_CALLERS: Final = ("asyncio.events", "isthmus._services.streams.producer")
#: `interact` leaves these in `sys`, where libraries take them for the sign of an interactive program.
_PROMPTS: Final = frozenset({"ps1", "ps2"})

_sessions: Final[dict[tuple[guests.Attempt | None, int, int], TaskSession]] = {}
"""By attempt, process and thread, until the attempt ends."""


def adapt(pdb: Any) -> None:
    """`breakpoint()` calls `pdb.set_trace`, unless PYTHONBREAKPOINT names another function or none."""
    debugger.install(pdb, TaskDebugger)

    def inline(frame: FrameType, header: str | None, commands: list[str] | None) -> Any:
        """Python 3.14 would use one debugger for the whole process."""
        if not streams.is_standard_input(sys.stdin):
            found = pdb.Pdb(skip=["isthmus_bridge.*"])
        else:
            session = _session()
            found = session.inline = session.inline or pdb.Pdb()
            if not found._isthmus_may_stop(frame, is_quiet=True):
                return found
        if header is not None:
            found.message(header)
        found.rcLines += commands or []
        return found

    @functools.wraps(pdb.set_trace)
    def set_trace(*, header: str | None = None, commands: list[str] | None = None) -> None:
        inline(sys._getframe(1), header, commands).set_trace(sys._getframe(1))

    async def set_trace_async(*, header: str | None = None, commands: list[str] | None = None) -> None:
        await inline(sys._getframe(1), header, commands).set_trace_async(sys._getframe(1))

    pdb.set_trace = set_trace
    if hasattr(pdb, "set_trace_async"):
        pdb.set_trace_async = functools.wraps(pdb.set_trace_async)(set_trace_async)


def _session() -> TaskSession:
    if not channel.is_in_executor():
        attempt = None
    elif guests.host.attempt is not None:
        attempt = guests.attempt(_isthmus.running)
    else:
        attempt = cancellation.inner[-1] if cancellation.inner else _isthmus.running()
    key = attempt, os.getpid(), threading.get_ident()
    if key not in _sessions:
        _sessions[key] = TaskSession(channel.Link(attempt))
        if attempt is not None:
            task_end.add(attempt, lambda _: _sessions.pop(key).end())
    return _sessions[key]


class TaskSession(debugger.Session):
    """What the debuggers of one thread of an attempt have changed in the process."""

    def __init__(self, link: channel.Link) -> None:
        super().__init__(link)
        self.inline: TaskDebugger | None = None
        """That of `breakpoint()`, which keeps its settings for the next call."""
        self.debuggers: weakref.WeakSet[TaskDebugger] = weakref.WeakSet()
        self.outer_tracer: Any = None
        """That may be a tool for coverage, or the debugger of another coroutine."""
        self.breakpoints: list[bdb.Breakpoint] = []
        self._fetched: set[str] = set()
        self._absent_prompts = _PROMPTS - vars(sys).keys()

    def end(self) -> None:
        """The task has ended. Any thread may call this."""
        self.has_ended = True
        self.console.close(channel.ENDED)
        self.clear_breakpoints()
        for name in self._fetched:
            linecache.cache.pop(name, None)
        for name in self._absent_prompts:
            vars(sys).pop(name, None)
        for one in list(self.debuggers):
            one._isthmus_leave(self)
        self.inline = None

    def note_tracer(self) -> None:
        """A debugger is about to replace it."""
        tracer = sys.gettrace()
        if not self.is_stopped and not any(tracer == one.trace_dispatch for one in self.debuggers):
            self.outer_tracer = tracer

    def living_breakpoints(self) -> list[bdb.Breakpoint]:
        """`bdb` keeps those of all tasks in one class."""
        return [point for point in self.breakpoints if point in bdb.Breakpoint.bpbynumber]

    def clear_breakpoints(self) -> None:
        """See `living_breakpoints`."""
        for point in self.living_breakpoints():
            point.deleteMe()

    def fetch_sources(self, frames: list[FrameType]) -> None:
        """The cells of a notebook, and a script on another machine, exist only at the client."""
        for name in {one.f_code.co_filename for one in frames} - self._fetched:
            if not linecache.getlines(name):
                self._fetched.add(name)
                if source := self.console.ask(messages.SOURCE_REQUEST, name):
                    linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)


class TaskDebugger(debugger.Debugger):
    """The mixin for `pdb.Pdb` in an executor."""

    #: None as long as it has not been used with standard input.
    _isthmus_own: TaskSession | None = None
    #: The frames of the task when the debugger was last started.
    _isthmus_frames: Sequence[FrameType] = ()

    def reset(self) -> None:
        """Every way to start a debugger calls this."""
        if streams.is_standard_input(self._isthmus_input()):
            session = self._isthmus_join(_session())
            self._isthmus_frames = _task_frames(sys._getframe(1))
            # The `set_trace` of Python 3.14 has removed the tracer by now.
            if not self._isthmus_place:
                session.note_tracer()
        else:
            self._isthmus_own = None
        super().reset()

    def trace_dispatch(self, frame: FrameType, event: str, arg: Any) -> Any:
        """Ignore all frames but those of the task."""
        session = self._isthmus_own
        if session is not None and session.has_ended:
            frame.f_trace = None
            if sys.gettrace() == self.trace_dispatch:
                sys.settrace(session.outer_tracer)
            return None
        if session is not None and not self._isthmus_is_of_task(frame):
            return None
        return super().trace_dispatch(frame, event, arg)

    def set_continue(self) -> None:
        """Run to the next breakpoint, or without the debugger if there is none."""
        super().set_continue()
        if self._isthmus_own is not None and not self.breaks:
            sys.settrace(self._isthmus_own.outer_tracer)

    def set_break(self, *args: Any, **options: Any) -> Any:
        """Set a breakpoint, which ends with the task."""
        session = cast("TaskSession | None", self._isthmus_session())
        problem = super().set_break(*args, **options)
        if problem is None and session is not None:
            session.breakpoints.append(cast("bdb.Breakpoint", bdb.Breakpoint.bpbynumber[-1]))
        return problem

    def get_stack(self, f: FrameType | None, t: Any) -> tuple[list[tuple[FrameType, int]], int]:
        """Leave the executor out of `where` and `up`."""
        stack, current = super().get_stack(f, t)
        own = () if f is None else self._isthmus_frames
        hidden = next((place for place, (frame, _) in enumerate(stack) if frame in own), 0)
        return stack[hidden:], current - hidden

    def _isthmus_find_session(self) -> TaskSession:
        own = self._isthmus_own
        # A thread that the task has left behind stays with it until the debugger is started again.
        is_current = own is not None and own.process == os.getpid() and (own.is_stopped or not own.has_ended)
        return own if own is not None and is_current else self._isthmus_join(_session())

    def _isthmus_join(self, session: TaskSession) -> TaskSession:
        self._isthmus_own = session
        session.debuggers.add(self)
        self.breaks = {}
        for file, line in dict.fromkeys((point.file, point.line) for point in session.living_breakpoints()):
            self.breaks.setdefault(file, []).append(line)
        # These belong to the whole process: a handler of SIGINT, the one debugger of `sys.monitoring`, and
        # the exit with which `quit` ends a debugger of Python 3.14 that has the mode "inline".
        self.nosigint = True
        if sys.version_info >= (3, 14):
            self.backend, self.monitoring_tracer, self.mode = "settrace", None, None
        return session

    def _isthmus_leave(self, session: TaskSession) -> None:
        if self._isthmus_own is not session:
            return
        self.breaks, self._isthmus_frames = {}, ()
        # The executor's own frames live on, and would keep those of the task alive through this object.
        saved = getattr(self, "frame_trace_lines_opcodes", {})
        while saved:
            frame, flags = saved.popitem()
            frame.f_trace_lines, frame.f_trace_opcodes = flags
        bottom = getattr(self, "botframe", None)
        if bottom is not None and bottom.f_trace == self.trace_dispatch:
            bottom.f_trace = None
        self.stopframe = self.returnframe = None
        shared = sys.modules["pdb"].Pdb
        if getattr(shared, "_last_pdb_instance", None) is self:
            shared._last_pdb_instance = None

    def _isthmus_may_stop(self, frame: FrameType, *, is_quiet: bool = False) -> bool:
        if not streams.is_standard_input(self._isthmus_input()):
            return True
        session = _session()
        if session.is_stopped:
            if not is_quiet:
                print("isthmus: a breakpoint() in a command of the debugger does not stop")
            return False
        self._isthmus_join(session).note_tracer()
        return super()._isthmus_may_stop(frame)

    def _isthmus_prepare(self, session: debugger.Session, frames: list[FrameType]) -> None:
        # A debugger with a list of commands needs nobody, and any other finds out at its prompt.
        with contextlib.suppress(Unanswered):
            cast("TaskSession", session).fetch_sources(frames + _task_frames(frames[0] if frames else None))

    def _isthmus_pass(self) -> None:
        self._isthmus_find_session().clear_breakpoints()
        super()._isthmus_pass()

    def _isthmus_is_of_task(self, frame: FrameType | None) -> bool:
        if frame is None or is_of_bridge(frame):
            return False
        while frame is not None and frame not in self._isthmus_frames:
            if _is_ours(frame):
                return False
            frame = frame.f_back
        return frame is not None


def _is_ours(frame: FrameType) -> bool:
    return bool(frame.f_globals.get("__package__") == __package__)


def _task_frames(frame: FrameType | None) -> list[FrameType]:
    """This frame and its callers, up to where the bridge or an event loop has called the task."""
    frames = []
    while frame is not None and frame.f_globals.get("__name__") not in _CALLERS:
        if not is_of_bridge(frame):
            frames.append(frame)
        elif not _is_ours(frame):
            break
        frame = frame.f_back
    return frames
