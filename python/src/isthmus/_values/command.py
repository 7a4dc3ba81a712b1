"""Programs as the functions of tasks (docs/internals/wire-protocol.md, "Commands")."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar

from .._protocol import wire
from ..options import SwiftFunction, TaskOptions
from .command_outcomes import CommandFailed, CommandResult
from .pickling.packing import Dependency

__all__ = ["Command", "CommandFailed", "CommandResult", "command"]


@dataclass(frozen=True, repr=False)
class Command(SwiftFunction):
    """A program with its first arguments, created by `command`. `name` is the name of the program."""

    #: Each call is a process anyway, so `map` gains nothing from chunks.
    never_chunked: ClassVar[bool] = True

    #: What `command` was given, in the form in which it is sent.
    settings: dict[str, Any] = field(hash=False)

    def __call__(self, *_: Any, **__: Any) -> Any:
        """Raise `TypeError`, because only a worker runs the program."""
        raise TypeError(f"{self!r} runs on a worker only: client.submit({self!r}, ...)")

    def __repr__(self) -> str:
        # Without the environment, which may contain secrets.
        return f"command({', '.join(map(repr, self.settings['argv']))})"


def command(
    program: Any,
    *args: Any,
    input: Any = None,  # noqa: A002
    env: Mapping[str, Any] | None = None,
    cwd: Any = None,
    check: bool = True,
    text: bool = False,
) -> Command:
    """Refer to a program. Pass the result to `submit` or `map` in place of a callable.

    The program runs on a worker, without a shell, and the value of its task is a `CommandResult`. The
    arguments of a call are appended to `args`, and its keywords replace those given here; `env` is merged.

    Commands accept all task options except `mode`, `cache`, a `concurrency` above 1, and an engine as
    `backend`. A command that serves a queue gets each message as its last argument. A Python task that takes
    the result receives a plain dict. `--memory-max` applies to all of a command's processes together.

    Paths refer to the worker's machine. The client's `working_dir` and `env` apply only if the command is a
    driver. `CUDA_VISIBLE_DEVICES` lists the task's GPUs. A command that takes another one as its input starts
    when that one has ended.

    A program that writes more than 256 MiB to standard output is killed, and its task fails with
    `NotSerializable`. The result has the last 1 MiB of standard error, and `CommandFailed` the last 4 KiB. If
    a signal killed the program, the status is the negated signal number.

    On a timeout or `cancel(running=True)`, the program and its descendants get SIGTERM. Any that remain after
    three quarters of the `grace` period get SIGKILL. They are also killed when their executor or worker dies.
    A process can survive only in these cases:

    - It runs as another user, for example through `sudo`.
    - The worker and the executor get SIGKILL at the same moment.
    - The executor gets SIGKILL, and the process has both left its process group and cleared its environment.

    If Slurm or systemd signals all of a worker's processes, the attempt counts as lost, even if the program
    catches the signal and exits with status 0.

    Args:
        program: a path, or a name that is looked up in `PATH` on the worker.
        args: strings, bytes, paths, numbers, futures, or lists of them.
        input: the standard input: bytes, a str, a `CommandResult`, or a future of one. Default: empty.
        env: changes to the environment of the worker; None removes a variable. A worker that offers GPUs
            refuses those that select GPUs, unless they are empty.
        cwd: the folder in which the program runs. Default: the worker's current directory.
        check: whether a status other than 0 raises `CommandFailed`.
        text: whether the output is decoded from UTF-8. Other bytes then raise `UnicodeDecodeError`.
    """
    argv = _words((program, *args))
    first = argv[0] if argv else ""
    if not isinstance(first, (str, bytes)) or not (name := os.fsencode(first).rpartition(b"/")[2]):
        raise TypeError(f"command() takes the name or path of a program first, not {program!r}")
    given = {"input": input, "env": env, "cwd": cwd, "check": check, "text": text}
    return Command(name.decode(errors="replace"), {"argv": argv, **_settings(given)})


def kind_of(function: SwiftFunction) -> int:
    """The kind of executor that runs it."""
    return wire.KIND_COMMAND if isinstance(function, Command) else wire.KIND_SWIFT


def call_of(
    function: Command, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The arguments and keywords of a call, as they are sent. They contain all settings."""
    settings = {**function.settings, **_settings(kwargs)}
    settings["env"] = {**function.settings["env"], **settings["env"]}
    return tuple(_words(args)), settings


def job_parts(function: Command, call: tuple[tuple[Any, ...], dict[str, Any]] | None) -> list[bytes]:
    """The definition of a job, and its arguments if it has any.

    The definition contains the settings, because a queue passes only its message.
    """
    from isthmus_bridge.values import neutral

    values: list[object] = [{"name": function.name, **function.settings}]
    if call is not None:
        values.append({"args": _words(call[0]), "kwargs": _settings(call[1])})
    return [neutral.pack(value, dependency=_refuse_future, labels=False, wide=False) for value in values]


def _refuse_future(_: object) -> None:
    raise TypeError("these tasks outlive the client, so they cannot use its futures: pass the results")


def check_options(function: Command, options: TaskOptions) -> None:
    """Raise `TypeError` if these options only make sense for a function."""
    if options.mode not in {None, "process"} or (options.concurrency or 1) > 1:
        raise TypeError(f"{function!r} has a process of its own, so it takes neither mode nor concurrency")


def _settings(given: dict[str, Any]) -> dict[str, Any]:
    settings: dict[str, Any] = {}
    for name, value in given.items():
        if name == "input":
            settings[name] = _input(value)
        elif name == "env":
            settings[name] = _environment({} if value is None else value)
        elif name == "cwd":
            settings[name] = None if value is None else _word(value, "cwd")
        elif name in {"check", "text"}:
            settings[name] = bool(value)
        else:
            raise TypeError(f"a command has no keyword {name!r}; it has input, env, cwd, check and text")
    return settings


def _input(value: object) -> object:
    if isinstance(value, CommandResult):
        return value.stdout
    if value is None or isinstance(value, (bytes, bytearray, memoryview, str, Dependency)):
        return value
    raise TypeError(
        f"the input of a command is bytes, a str, a CommandResult or a future, not {type(value).__name__}"
    )


def _environment(given: object) -> dict[object, object]:
    if not isinstance(given, Mapping):
        raise TypeError(f"env of a command is a mapping, not {type(given).__name__}")
    for name in given:
        if not isinstance(name, str) or not name or "=" in name:
            raise ValueError(f"{name!r} is not the name of an environment variable")
    return {
        _word(name, "the name of a variable"): None if value is None else _word(value, f"env[{name!r}]")
        for name, value in given.items()
    }


def _words(args: tuple[Any, ...] | list[Any]) -> list[object]:
    words: list[object] = []
    for arg in args:
        words += _words(arg) if isinstance(arg, (list, tuple)) else [_word(arg, "an argument")]
    return words


def _word(value: object, place: str) -> object:
    if isinstance(value, Dependency):
        return value
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        return str(value)
    if not isinstance(value, (str, bytes, os.PathLike)):
        raise TypeError(
            f"{place} of a command is a str, bytes, a path, a number or a future, not {type(value).__name__}"
        )
    data = os.fsencode(value)
    if b"\0" in data:
        raise ValueError(f"{place} of a command contains a zero byte; pass such data as input")
    try:
        return data.decode()
    except UnicodeDecodeError:
        # The name of a file need not be UTF-8.
        return data
