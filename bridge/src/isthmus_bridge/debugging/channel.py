"""The executor's end of the messages about stacks and breakpoints."""

from __future__ import annotations

import os
import sys
import time
from typing import TYPE_CHECKING, Final

import _isthmus
from isthmus_bridge.debugging import messages, stacks
from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    from types import FrameType

    from isthmus_bridge.runtime.guests import Attempt

#: A thread that is to stop gets its exception only between two waits.
_POLL_SECONDS: Final = 0.02
_ENDED: Final = (messages.REFUSED, "its task has ended")

_answers: Final[dict[int, list[tuple[int, str]]]] = {}
"""For each debugger that has paused its task, what it has received."""


class Unanswered(BaseException):
    """Nobody answers the debugger, for the reason in the message. pdb would catch an `Exception`."""


def receive(data: bytes) -> None:
    """Handle a message of the worker. Swift calls this on a thread of its own."""
    kind, attempt, number, text = messages.decode(data)
    if kind == messages.STACK_REQUEST:
        _isthmus.send_debug(messages.encode(messages.STACK, attempt, number, stacks.describe(attempt)))
        return
    if kind != messages.REFUSED:
        guests.debugged_at = time.monotonic()
    _answers.get(number, []).append((kind, text))


def is_paused() -> bool:
    """Whether a task of this process has stopped in a debugger."""
    return bool(_answers)


def report_passed(frame: FrameType, reason: object) -> None:
    """Say in the task's output that it has not stopped."""
    print(f"isthmus: passed the breakpoint at {_place(frame)}, because {reason}", file=sys.stderr)


def _place(frame: FrameType) -> str:
    return f"{frame.f_code.co_filename}:{frame.f_lineno} in {frame.f_code.co_name}"


class Console:
    """The terminal of a task's client, as the input and output of pdb."""

    encoding = "utf-8"

    def __init__(self, attempt: Attempt) -> None:
        self.attempt = attempt
        self._number = int.from_bytes(os.urandom(8), "little")
        self._output: list[str] = []

    def pause(self, frame: FrameType) -> None:
        """Pause the time limits until `resume`, which must follow. Raises `Unanswered`."""
        if self._number not in _answers:
            _answers[self._number] = []
            self.ask(messages.PAUSED, _place(frame))

    def resume(self, *, keeps_turn: bool = False) -> None:
        """The task goes on."""
        # A thread that the task has left behind may still be at the prompt.
        _answers.pop(self._number, []).append(_ENDED)
        kind, text = (messages.STEPPING, "") if keeps_turn else (messages.CONTINUED, self._take_output())
        _isthmus.send_debug(messages.encode(kind, self.attempt, self._number, text))

    def ask(self, kind: int, text: str) -> str:
        """Wait for the answer to a message. Raises `Unanswered`."""
        answers = _answers.get(self._number, [_ENDED])
        if not answers:
            _isthmus.send_debug(messages.encode(kind, self.attempt, self._number, text))
        while not answers:
            time.sleep(_POLL_SECONDS)
        if answers[0][0] == messages.REFUSED:
            raise Unanswered(answers[0][1])
        return answers.pop(0)[1]

    def readline(self) -> str:
        """Show the output, and return the next command."""
        return self.ask(messages.PROMPT, self._take_output())

    def write(self, text: str) -> int:
        """The text is shown with the next prompt."""
        self._output.append(text)
        return len(text)

    def flush(self) -> None:
        """See `write`."""

    def isatty(self) -> bool:
        """The client may be a notebook, so pagers and colours stay off."""
        return False

    def _take_output(self) -> str:
        text, self._output = "".join(self._output), []
        return text
