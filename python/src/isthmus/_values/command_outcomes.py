"""The value and the error of a command."""

from __future__ import annotations

from typing import Any, Final

from ..errors import RemoteError

_KEYS: Final = frozenset({"returncode", "stdout", "stderr"})


class CommandResult(dict[str, Any]):
    """The result of a command. Other tasks receive it as a dict, so it is also a dict with these keys."""

    __slots__ = ()

    @property
    def returncode(self) -> int:
        """The exit status, or the negative number of the signal that killed the program."""
        return int(self["returncode"])

    @property
    def stdout(self) -> Any:
        """All that the program wrote to standard output: bytes, or a str with `text=True`."""
        return self["stdout"]

    @property
    def stderr(self) -> Any:
        """The last MiB that the program wrote to standard error: bytes, or a str with `text=True`."""
        return self["stderr"]


class CommandFailed(RemoteError):
    """A command exited with a status other than 0. With `check=False`, it returns a result instead."""

    # Only the message reaches dependent tasks: "exit status 3 from NAME", then lines of standard error.

    @property
    def returncode(self) -> int:
        """The exit status, or the negative number of the signal that killed the program."""
        return int(self.message.split(" ", 3)[2])

    @property
    def stderr(self) -> str:
        """The last lines that the program wrote to standard error."""
        return self.message.partition("\n")[2]

    def __str__(self) -> str:
        return self.message


class _OutputNotText(RemoteError, UnicodeDecodeError):
    """The output of a command with `text=True` is not in UTF-8. `subprocess` raises this class too."""

    def __init__(self, class_name: str, message: str, traceback: str = "") -> None:
        UnicodeDecodeError.__init__(self, "utf-8", b"", 0, 0, message)
        self.args = (class_name, message, traceback)
        self.class_name, self.message, self.traceback = self.args

    def __str__(self) -> str:
        return self.message


def as_result(value: Any) -> Any:
    """A neutral value as a `CommandResult`, if it has that form."""
    return CommandResult(value) if type(value) is dict and value.keys() == _KEYS else value


def error_class(name: str, message: str) -> type[RemoteError]:
    """The class for the summary of an error. A user's own error may have the same name."""
    if name == "CommandOutputNotText":
        return _OutputNotText
    return CommandFailed if name == "CommandFailed" and message.startswith("exit status ") else RemoteError
