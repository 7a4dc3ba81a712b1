"""The input and output of a stopped debugger. It needs no executor, so a driver's script uses it too."""

from __future__ import annotations

import contextlib
import os
import select
import stat
from typing import TYPE_CHECKING, Final, Protocol

from isthmus_bridge.runtime.debugging import messages
from isthmus_bridge.runtime.debugging.messages import Unanswered

if TYPE_CHECKING:
    from typing import TextIO

#: The key of a refusal that holds for every place.
_ANYWHERE: Final = ""


class Link(Protocol):
    """Carries the messages of one console."""

    def tell(self, kind: int, text: str) -> None:
        """Send a message that has no answer."""

    def ask(self, kind: int, text: str) -> tuple[int, str]:
        """Send a message, and wait for the kind and the text of its answer."""


class Console:
    """Takes commands from standard input while that has any, and after its end from the task's client."""

    def __init__(self, link: Link) -> None:
        self.place = _ANYWHERE
        """Where the debugger has stopped."""
        self._link = link
        #: By place. Asking again in each round of a loop would take long.
        self._refusals: dict[str, str] = {}
        #: Each piece with its usual stream, until it is known who reads it.
        self._output: list[tuple[TextIO, str]] = []
        self._is_input_open = self._has_read_input = False
        self._has_begun_dialogue = self._is_paused = self._has_turn = False

    def watch(self, stdin: TextIO) -> None:
        """If somebody may still write to this input, as under `isthmus run`, they wait for the output."""
        self._is_input_open = _is_open(stdin)

    def write(self, usual: TextIO, text: str) -> int:
        """The text is shown with the next prompt."""
        if self._is_input_open:
            return usual.write(text)
        self._output.append((usual, text))
        return len(text)

    def readline(self, usual: TextIO) -> str:
        """Show the output, and return the next command. Raises `Unanswered`."""
        line = "" if usual.closed else usual.readline()
        self._has_read_input = bool(line)
        if line:
            self._write_as_usual()
        elif self._is_input_open:
            # If the client is at a terminal, this is Ctrl-D.
            self._is_input_open = False
            self._pause()
        else:
            line = self.ask(messages.PROMPT, self._take_output())
        return line

    def ask(self, kind: int, text: str) -> str:
        """Wait for the client's answer. Time limits pause until `resume`. Raises `Unanswered`."""
        self._pause()
        answer = self._exchange(kind, text)
        self._has_turn = True
        return answer

    def flush(self) -> None:
        """Show output that no prompt follows, such as that of the `commands` of a breakpoint."""
        if self._output and self._has_turn:
            self.resume()
        elif self._output and not self._has_read_input:
            # Only a question gets a turn at the client, and this one is answered without the user. The second
            # answer says that the output was shown, so it comes before the result of the task.
            with contextlib.suppress(Unanswered):
                self.ask(messages.SOURCE_REQUEST, "")
                self.resume()
                self.ask(messages.SOURCE_REQUEST, "")
        self._write_as_usual()

    def resume(self, *, keeps_turn: bool = False) -> None:
        """The task goes on."""
        if self._has_begun_dialogue and not keeps_turn:
            self._link.tell(messages.CONTINUED, self._take_output())
            self._has_begun_dialogue = False
        elif self._is_paused:
            self._link.tell(messages.STEPPING, "")
        self._is_paused = self._has_turn = False

    def close(self, reason: str) -> None:
        """Ask nothing any more. Any thread may call this."""
        self._refusals[_ANYWHERE] = reason
        self.resume()
        self._write_as_usual()

    def _pause(self) -> None:
        if reason := self._refusals.get(_ANYWHERE) or self._refusals.get(self.place):
            raise Unanswered(reason)
        if not self._is_paused:
            self._is_paused = self._has_begun_dialogue = True
            self._exchange(messages.PAUSED, self.place)

    def _exchange(self, kind: int, text: str) -> str:
        answer, text = self._link.ask(kind, text)
        if answer == messages.REFUSED:
            # The scheduler logs each place. But a client that cannot read one command can read none.
            self._refusals[self.place if kind == messages.PAUSED else _ANYWHERE] = text
            raise Unanswered(text)
        return text

    def _take_output(self) -> str:
        pieces, self._output = self._output, []
        return "".join(text for _, text in pieces)

    def _write_as_usual(self) -> None:
        pieces, self._output = self._output, []
        for usual, text in pieces:
            usual.write(text)


def _is_open(stdin: TextIO) -> bool:
    """Whether it is a terminal, or a pipe or socket that still has a writer."""
    try:
        descriptor = stdin.fileno()
        mode = os.fstat(descriptor).st_mode
    except (OSError, ValueError):
        return False
    if not stat.S_ISFIFO(mode) and not stat.S_ISSOCK(mode):
        return os.isatty(descriptor)
    poll = select.poll()
    poll.register(descriptor, select.POLLHUP)
    return not poll.poll(0)
