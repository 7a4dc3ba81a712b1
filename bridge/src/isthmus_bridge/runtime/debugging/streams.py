"""While a debugger has stopped, the standard streams of its thread lead to its console.

Debuggers, their consoles for `interact` and the statements that users type all use `input` and `print`. Other
threads may run other tasks meanwhile, and keep their streams.
"""

from __future__ import annotations

import _thread
import contextlib
import os
import sys
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from isthmus_bridge.runtime.debugging.console import Console

_NAMES: Final = ("stdin", "stdout", "stderr")
_lock: Final = _thread.RLock()
_consoles: Final[dict[int, Console]] = {}
"""By thread."""

os.register_at_fork(after_in_child=_consoles.clear)


class Routed:
    """Stands for a standard stream. Without a console for the calling thread, it behaves like that stream."""

    def __init__(self, usual: Any) -> None:
        self.usual = usual

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "usual"), name)

    def __iter__(self) -> Iterator[str]:
        return iter(self.usual)

    def write(self, text: str) -> Any:
        """See `Console.write`."""
        console = _consoles.get(_thread.get_ident())
        # Libraries find out whether a stream is binary by writing bytes to it.
        if console is None or not isinstance(text, str):
            return self.usual.write(text)
        return console.write(self.usual, text)

    def readline(self, *size: int) -> Any:
        """See `Console.readline`."""
        console = _consoles.get(_thread.get_ident())
        return self.usual.readline(*size) if console is None else console.readline(self.usual)


def routed(stream: Any) -> Any:
    """The stream as a `Routed`."""
    return stream if stream is None or isinstance(stream, Routed) else Routed(stream)


def usual(stream: Any) -> Any:
    """The opposite of `routed`."""
    return stream.usual if isinstance(stream, Routed) else stream


@contextlib.contextmanager
def leading_to(console: Console) -> Iterator[None]:
    """Route the streams of this thread."""
    thread = _thread.get_ident()
    is_nested = thread in _consoles
    try:
        with _lock:
            _consoles[thread] = console
            for name in _NAMES:
                setattr(sys, name, routed(getattr(sys, name)))
        yield
    finally:
        with _lock:
            if not is_nested:
                _consoles.pop(thread, None)
            for name in () if _consoles else _NAMES:
                setattr(sys, name, usual(getattr(sys, name)))


def is_standard_input(stream: Any) -> bool:
    """False for what a program has put in its place, such as the socket of a remote debugger."""
    if getattr(stream, "closed", False):
        return True
    try:
        file = os.fstat(stream.fileno())
        # `multiprocessing` gives its children the null device.
        return os.path.samestat(file, os.stat(os.devnull)) or os.path.samestat(file, os.fstat(0))
    except (AttributeError, OSError, ValueError):
        return getattr(stream, "name", None) == "<stdin>"


def is_standard_output(stream: Any) -> bool:
    """Whether it is one of the two, now or at the start of the process."""
    known = sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__
    return any(usual(stream) is usual(one) for one in known)
