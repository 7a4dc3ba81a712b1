"""Lets every debugger that derives from `pdb.Pdb` talk to the task's client, or go on if nobody is there.

This needs no executor, so a driver's script uses it too. It does not import `pdb`, which takes long.

The prompt has no history or completion, and `input()` outside the debugger does not reach the terminal. What
a debugger does in special places:

- a driver's script that has standard input, as under `isthmus run`: reads its commands there, as in Python,
  and waits while that input is open. After its end, the rules above apply, except that `python -m pdb` quits
  if nobody can answer, and that `quit` ends the script as in Python.
- with an input of its own, like `Pdb(stdin=file, stdout=file)` or a remote debugger: uses that input.
- an initializer, or a forked child of a task: logs its location and goes on.
- a command that is not a driver, or a Python that a task starts anew: finds its input at the end, and raises
  `BdbQuit`.
- a Dask or Celery backend: `breakpoint()` logs its location and goes on; the other forms raise `BdbQuit` or
  return at once.
- a Ray backend: `breakpoint()` starts Ray's own debugger.
"""

from __future__ import annotations

import contextlib
import os
import sys
import types
from typing import TYPE_CHECKING, Any

from isthmus_bridge.runtime.debugging import streams
from isthmus_bridge.runtime.debugging.console import Console, Link
from isthmus_bridge.runtime.debugging.messages import Unanswered

if TYPE_CHECKING:
    from collections.abc import Coroutine, Generator, Iterator
    from pdb import Pdb as _Base
    from types import FrameType
else:
    _Base = object


class Session:
    """What the debuggers of one thread have in common."""

    def __init__(self, link: Link) -> None:
        self.console = Console(link)
        self.process = os.getpid()
        self.passed: set[str] = set()
        """The places where nobody has answered, so that one in a loop is reported only once."""
        self.is_stopped = self.has_ended = False


def install(pdb: Any, mixin: type[Debugger]) -> None:
    """Replace the class that the functions of `pdb` create, and that other debuggers derive from."""
    pdb.Pdb = type("Pdb", (mixin, pdb.Pdb), {"__module__": pdb.__name__, "__doc__": pdb.Pdb.__doc__})


class Debugger(_Base):
    """A mixin for `pdb.Pdb`. It leaves a debugger alone that does not read standard input.

    Its names begin with `_isthmus`, because the subclasses of other packages share them.
    """

    #: Of the call of `set_trace`. Before Python 3.13, pdb stops only at the line after it.
    _isthmus_place = ""

    def __init__(self, *args: Any, **options: Any) -> None:
        # IPython's full prompt reads descriptor 0 from another thread, and finds no terminal there. This is
        # what IPY_TEST_SIMPLE_PROMPT sets, a variable that the user's other processes must not inherit.
        if "IPython.terminal.debugger" in sys.modules and not os.isatty(0):
            vars(sys.modules["IPython.terminal.debugger"])["_use_simple_prompt"] = True
        super().__init__(*args, **options)

    def set_trace(self, frame: FrameType | None = None, **options: Any) -> None:
        """Enter the debugger at this frame, or at that of the caller."""
        frame = frame or sys._getframe(1)
        if self._isthmus_may_stop(frame):
            self._isthmus_place = _place(frame)
            super().set_trace(frame, **options)

    if sys.version_info >= (3, 14):

        async def set_trace_async(self, frame: FrameType | None = None, **options: Any) -> None:
            """Like `set_trace`, but commands may use `await`."""
            frame = frame or sys._getframe(1)
            if self._isthmus_may_stop(frame):
                await super().set_trace_async(frame, **options)

        def _exec_await(self, *args: Any) -> None:
            super()._exec_await(*args)
            self.async_awaitable: Any = self._isthmus_await(self.async_awaitable)

    def user_line(self, frame: FrameType) -> None:
        """Older versions of pdb run the `commands` of a breakpoint here, outside of `interaction`."""
        with self._isthmus_stop(frame, None):
            super().user_line(frame)

    def interaction(self, frame: FrameType | None, traceback: Any) -> None:
        """Run the commands of one stop. A post-mortem has no frame."""
        with self._isthmus_stop(frame, traceback):
            super().interaction(frame, traceback)

    def cmdloop(self, intro: Any = None) -> None:
        """A subclass may have an `interaction` of its own."""
        with self._isthmus_stop(getattr(self, "curframe", None), None):
            super().cmdloop(intro)

    def message(self, *args: Any, **options: Any) -> None:
        """Some messages come before their stop, such as `--Return--`."""
        with self._isthmus_streams(self._isthmus_session()):
            super().message(*args, **options)

    def error(self, *args: Any, **options: Any) -> None:
        """A command with `await` fails between two stops."""
        with self._isthmus_streams(self._isthmus_session()):
            super().error(*args, **options)

    def _isthmus_find_session(self) -> Session:
        """That of the calling code."""
        raise NotImplementedError

    def _isthmus_prepare(self, session: Session, frames: list[FrameType]) -> None:
        """Called before the commands of a stop, with the frames that it may show."""

    def _isthmus_pass(self) -> None:
        """Go on without stopping again."""
        self.cmdqueue.clear()
        self.breaks = {}
        if self.mainpyfile:
            # `python -m pdb` would start its program again and again.
            self.do_quit("")
        else:
            self.set_continue()

    def _isthmus_input(self) -> Any:
        return sys.stdin if self.use_rawinput else self.stdin

    def _isthmus_session(self) -> Session | None:
        return self._isthmus_find_session() if streams.is_standard_input(self._isthmus_input()) else None

    def _isthmus_may_stop(self, frame: FrameType) -> bool:
        session = self._isthmus_session()
        return session is None or _place(frame) not in session.passed

    @types.coroutine
    def _isthmus_await(self, command: Coroutine[Any, Any, Any]) -> Generator[Any, Any, None]:
        """The command has the console, but not the other coroutines that run while it waits."""
        step: Any = command.send
        value = None
        while True:
            with self._isthmus_streams(self._isthmus_session()):
                try:
                    awaited = step(value)
                except StopIteration:
                    return
            try:
                step, value = command.send, (yield awaited)
            except BaseException as error:
                step, value = command.throw, error

    @contextlib.contextmanager
    def _isthmus_streams(self, session: Session | None) -> Iterator[None]:
        if session is None:
            yield
            return
        stdin, stdout = self.stdin, self.stdout
        session.console.watch(self._isthmus_input())
        with streams.leading_to(session.console):
            self.stdin = streams.routed(stdin)
            if self.use_rawinput or streams.is_standard_output(stdout):
                self.stdout = streams.routed(stdout)
            try:
                yield
            finally:
                self.stdin, self.stdout = stdin, stdout

    @contextlib.contextmanager
    def _isthmus_stop(self, frame: FrameType | None, traceback: Any) -> Iterator[None]:
        session = self._isthmus_session()
        if session is None or session.is_stopped:
            with self._isthmus_streams(session):
                yield
            return
        console, frames = session.console, _frames(frame, traceback)
        console.place = self._isthmus_place or (_place(frame or frames[-1]) if frames else "its prompt")
        self._isthmus_place = ""
        session.is_stopped, keeps_turn = True, False
        try:
            self._isthmus_prepare(session, frames)
            with self._isthmus_streams(session):
                yield
            is_tracing = frame is not None and not getattr(self, "quitting", True)
            is_stepping = is_tracing and (self.stoplineno != -1 or self.returnframe is not None)
            if not is_stepping:
                console.flush()
            keeps_turn = is_stepping or (is_tracing and bool(self.breaks))
        except Unanswered as reason:
            if console.place not in session.passed:
                session.passed.add(console.place)
                print(f"isthmus: passed the breakpoint at {console.place}, because {reason}", file=sys.stderr)
            self.forget()
            if frame is not None:
                self._isthmus_pass()
        finally:
            session.is_stopped = False
            console.resume(keeps_turn=keeps_turn)


def _place(frame: FrameType) -> str:
    return f"{frame.f_code.co_filename}:{frame.f_lineno} in {frame.f_code.co_name}"


def _frames(frame: FrameType | None, traceback: Any) -> list[FrameType]:
    """This frame, followed by those of the traceback or exception."""
    frames = [] if frame is None else [frame]
    entry = getattr(traceback, "__traceback__", traceback)
    while entry is not None:
        frames.append(entry.tb_frame)
        entry = entry.tb_next
    return frames
