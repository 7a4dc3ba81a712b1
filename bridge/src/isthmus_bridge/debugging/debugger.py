"""pdb inside a task, with its prompt at the task's client."""

from __future__ import annotations

import bdb
import linecache
import pdb  # noqa: T100 - this module is the debugger
import sys
import threading
from typing import TYPE_CHECKING, Any, Final, cast

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.debugging import messages
from isthmus_bridge.debugging.channel import Console, Unanswered, report_passed
from isthmus_bridge.debugging.frames import is_of_bridge
from isthmus_bridge.runtime import guests, task_end

if TYPE_CHECKING:
    from types import FrameType

#: Modules outside the bridge that call the code of a task.
_CALLERS: Final = ("asyncio.events", "isthmus._streams.producer")

_debuggers: Final[dict[tuple[guests.Attempt, int], Debugger]] = {}
"""By attempt and thread, until the attempt ends. A further `breakpoint()` keeps its turn and its settings."""


def current_attempt() -> guests.Attempt | None:
    """The attempt that the calling code belongs to."""
    if guests.host.attempt is not None:
        return guests.attempt(_isthmus.running)
    return cancellation.inner[-1] if cancellation.inner else _isthmus.running()


def start(frame: FrameType, attempt: guests.Attempt | None, header: str | None, commands: list[str]) -> bool:
    """Stop in this frame. Returns false if nobody would answer."""
    if attempt is None:
        report_passed(frame, "it is in an initializer, a child process or a thread without a task")
        return False
    key = attempt, threading.get_ident()
    debugger = _debuggers.get(key)
    if debugger is None:
        debugger = _debuggers[key] = Debugger(Console(attempt))
        task_end.add(attempt, lambda _: _debuggers.pop(key).end())
    return debugger.enter(frame, header, commands)


class Debugger(pdb.Pdb):
    """Stays within its task: the same thread also runs the executor's loop, and other tasks."""

    def __init__(self, console: Console) -> None:
        stream = cast("Any", console)
        super().__init__(stdin=stream, stdout=stream, nosigint=True, readrc=False)
        # Breakpoints are kept in a class, so this one has inherited those of other tasks.
        self.breaks = {}
        self._console = console
        self._own_breakpoints: list[bdb.Breakpoint] = []
        self._fetched: set[str] = set()
        #: The frames of the task at its last `breakpoint()`.
        self._frames: list[FrameType] = []
        self._outer_tracer: Any = None
        #: Why the client has refused a prompt. Asking again in each round of a loop would take long.
        self._refusal = ""
        self._is_stepping = self._has_ended = self._is_at_prompt = False

    def enter(self, frame: FrameType, header: str | None, commands: list[str]) -> bool:
        """See `start`."""
        if self._is_at_prompt:
            self.message("isthmus: a breakpoint() in a command of the debugger does not stop")
            return True
        if self._refusal:
            report_passed(frame, self._refusal)
            return False
        try:
            self._console.pause(frame)
        except Unanswered as reason:
            self._console.resume()
            report_passed(frame, reason)
            return False
        # Before Python 3.13, pdb stops only at the next line, and the rest of this one may take long.
        self._console.resume(keeps_turn=True)
        self._frames = _task_frames(frame)
        if header is not None:
            self.message(header)
        self.cmdqueue += commands
        if sys.gettrace() != self.trace_dispatch:
            self._outer_tracer = sys.gettrace()
        self.set_trace(frame)
        return True

    def end(self) -> None:
        """The task has ended. Any thread may call this."""
        self._has_ended = True
        self._console.resume()
        self._clear_breakpoints()
        self._frames = []
        for name in self._fetched:
            linecache.cache.pop(name, None)
        # The executor's own frames live on, and would keep those of the task alive through this object.
        for frame, flags in vars(self).pop("frame_trace_lines_opcodes", {}).items():
            frame.f_trace_lines, frame.f_trace_opcodes = flags
        self.stopframe = self.returnframe = None

    def trace_dispatch(self, frame: FrameType, event: str, arg: Any) -> Any:
        """Ignore all frames but those of the task."""
        if self._has_ended:
            frame.f_trace = None
            if sys.gettrace() == self.trace_dispatch:
                sys.settrace(self._outer_tracer)
            return None
        if not self._is_of_task(frame):
            return None
        return super().trace_dispatch(frame, event, arg)

    def interaction(self, frame: FrameType | None, traceback: Any) -> None:
        """Run the commands of one stop."""
        assert frame is not None, "only a post-mortem has no frame"
        self._is_stepping = self._is_at_prompt = True
        try:
            self._console.pause(frame)
            self._fetch_sources(frame)
            super().interaction(frame, traceback)
        except Unanswered as reason:
            report_passed(frame, reason)
            self._refusal = str(reason)
            self._clear_breakpoints()
            self.set_continue()
        finally:
            self._is_at_prompt = False
            self.forget()
            self._console.resume(keeps_turn=self._is_stepping and not self.quitting)

    def set_continue(self) -> None:
        """Give up the turn, unless the user has set a breakpoint to run to."""
        super().set_continue()
        self._is_stepping = bool(self.breaks)
        if not self.breaks:
            # That may be a tool for coverage, or the debugger of another coroutine.
            sys.settrace(self._outer_tracer)

    def do_interact(self, arg: str) -> None:  # noqa: ARG002 - the signature of pdb
        """This command is not available in a task. Type Python statements at this prompt instead."""
        self.error(str(self.do_interact.__doc__))

    def set_break(self, *args: Any, **options: Any) -> Any:
        """Note the breakpoint, which ends with the task."""
        problem = super().set_break(*args, **options)
        if problem is None:
            self._own_breakpoints.append(cast("bdb.Breakpoint", bdb.Breakpoint.bpbynumber[-1]))
        return problem

    def get_stack(self, f: FrameType | None, t: Any) -> tuple[list[tuple[FrameType, int]], int]:
        """Leave the executor out of `where` and `up`."""
        stack, current = super().get_stack(f, t)
        hidden = next((place for place, (frame, _) in enumerate(stack) if frame in self._frames), 0)
        return stack[hidden:], current - hidden

    def _is_of_task(self, frame: FrameType | None) -> bool:
        if frame is None or is_of_bridge(frame):
            return False
        while frame is not None and frame not in self._frames:
            if frame.f_globals.get("__package__") == __package__:
                return False
            frame = frame.f_back
        return frame is not None

    def _clear_breakpoints(self) -> None:
        for point in self._own_breakpoints:
            if point in bdb.Breakpoint.bpbynumber:
                point.deleteMe()
        self.breaks = {}

    def _fetch_sources(self, frame: FrameType) -> None:
        """The cells of a notebook, and a script on another machine, exist only at the client."""
        for name in {one.f_code.co_filename for one in _task_frames(frame)} - self._fetched:
            if not linecache.getlines(name):
                self._fetched.add(name)
                if source := self._console.ask(messages.SOURCE_REQUEST, name):
                    linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)


def _task_frames(frame: FrameType | None) -> list[FrameType]:
    """This frame and its callers, up to where the bridge or an event loop has called the task."""
    frames = []
    while frame is not None and not is_of_bridge(frame) and frame.f_globals.get("__name__") not in _CALLERS:
        frames.append(frame)
        frame = frame.f_back
    return frames
