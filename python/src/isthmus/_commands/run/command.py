"""What `isthmus run` does: sends a folder, runs a program there as a driver, and brings back its files."""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import shlex
import signal
import sys
from collections.abc import Iterable, Sequence
from concurrent.futures import CancelledError
from concurrent.futures import TimeoutError as NotYet
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.drivers import limits, written
from isthmus_bridge.drivers.program import Exchange, Program

from ..._tasks.owner import engine_of
from ..._tasks.shipping.files import Selection
from ..._tasks.shipping.local_folder import LocalFolder
from ..._values.command import CommandFailed, command
from ...client import Client
from ...errors import ClusterError, IsthmusError, LimitExceeded, ServiceError
from .options import parse
from .relay import has_one_output, relay, write

#: What shells return for a program that they cannot start.
_NOT_STARTED: Final = 127
_NO_CLUSTER: Final = 3


def main(arguments: Sequence[str]) -> int:
    """Returns the exit status."""
    # The Swift program starts this Python from a thread that blocks all signals.
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    options = parse(arguments)
    # Workers of an embedded cluster get this path, where `python -m` has put the original of their folder.
    sys.path[:] = [one for one in sys.path if one != os.getcwd()]
    selection = Selection(options.working_dir, options.include, options.exclude)
    try:
        try:
            client = _client(options, selection)
        except ClusterError as error:
            _say(str(error))
            return _NO_CLUSTER if options.connect else 1
        except LimitExceeded as error:
            _say(f"{str(error).partition('. Nothing was sent')[0]}. Leave files out with --exclude")
            return 1
        with client:
            if options.attach is not None:
                return _attach(client, options)
            for remark in _remarks(selection, options):
                _say(remark)
            return _detach(client, options) if options.detach else _run(client, options, selection)
    except KeyboardInterrupt:
        # A shell ends its loop only if the program has ended by this signal.
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.raise_signal(signal.SIGINT)
        return 128 + signal.SIGINT
    except (IsthmusError, OSError, ValueError, CancelledError) as error:
        _say(str(error))
        return 1


def _say(text: str) -> None:
    plain = "".join(one if one.isprintable() or one == "\n" else repr(one)[1:-1] for one in text)
    with contextlib.suppress(OSError):
        write(2, f"isthmus: {plain}\n".encode(sys.stderr.encoding if sys.stderr else "utf-8", "replace"))


def _client(options: argparse.Namespace, selection: Selection) -> Client:
    how: dict[str, Any] = {"slots": 0, "backends": options.backend or [options.drives]}
    if options.connect:
        how = {"address": options.connect, "keys": options.keys}
    if options.attach is None:
        how |= {"working_dir": selection, "env": options.env, "packages": options.package}
    # The program's output takes another way, and the executor's own remarks are made here.
    return Client(forward_output=False, **how)


def _remarks(selection: Selection, options: argparse.Namespace) -> Iterable[str]:
    if selection.hidden:
        yield f"hidden files are not sent: {_listed(selection.hidden)}. Name them with --include or --exclude"
    for pattern in selection.unused():
        yield f"--include {pattern} matches nothing in a folder that is sent"
    starts_dask = not options.connect and [*options.backend, options.drives][0].partition("?")[0] == "dask"
    if options.package and not starts_dask:
        but = ", unless Isthmus has started them" * (options.drives == "dask")
        yield f"the workers of {options.drives.title()} do not get --package{but}"


def _listed(names: Sequence[object]) -> str:
    more = len(names) - limits.NAMED_FILES_MAX
    return ", ".join(map(str, names[: limits.NAMED_FILES_MAX])) + f" and {more} more" * (more > 0)


def _run(client: Client, options: argparse.Namespace, selection: Selection) -> int:
    program = client.options(drives=options.drives).actor(Program, options.program, has_one_output())
    try:
        try:
            status = relay(program, _started(client, program))
        except (FileNotFoundError, PermissionError) as error:
            _say(f"{options.program[0]} cannot be started on the driver worker: {error.strerror}")
            if options.program[0].endswith(".py"):
                _say(f"for a script, give: -- python {shlex.quote(options.program[0])}")
            return _NOT_STARTED
        if status < 0 and -status != signal.SIGINT:
            _say(f"{options.program[0]} has ended by signal {-status}")
        local = LocalFolder(options.working_dir, selection.origins)
        _bring_back(iter(lambda: program.changes().result(), []), local)
        if not local.has_left_files:
            program.give_up_changes().result()
    finally:
        with contextlib.suppress(IsthmusError):
            program.kill()
    if status == -signal.SIGINT:
        raise KeyboardInterrupt
    return status if status >= 0 else 128 - status


def _started(client: Client, program: Any) -> Exchange:
    """Wait for the first answer. Until then, Ctrl-C ends this process as usual."""
    first = program.exchange([], None)
    while True:
        with contextlib.suppress(NotYet):
            answer: Exchange = first.result(limits.LOOK_SECONDS)
            return answer
        # The cluster would try its backend again and again, and refuse the driver only after minutes.
        if found := re.search(r"isthmus\.backend_worker: ([^\n]*)", engine_of(client).link.quote_log()):
            raise ClusterError(found[1])


def _bring_back(batches: Iterable[list[written.Piece]], local: LocalFolder) -> None:
    try:
        local.apply(batches)
    except FileNotFoundError as error:
        raise OSError(f"the files of the program were not brought back: {error}") from error
    except (OSError, IsthmusError, CancelledError, KeyboardInterrupt):
        _say(f"not all files of the program were brought back. The rest is in {local.place} for up to a day")
        raise
    finally:
        done: dict[str, list[Path]] = {"brought back": local.written, "removed": local.removed}
        for text in (*(f"{verb} {_listed(paths)}" for verb, paths in done.items() if paths), *local.problems):
            _say(text)
    local.raise_if_incomplete()


def _detach(client: Client, options: argparse.Namespace) -> int:
    job = client.enqueue(command(*options.program), drives=options.drives, keep=limits.KEPT_SECONDS)
    write(1, f"{job.id}\n".encode())
    again = ["isthmus", "run", "--drives", options.drives, "--connect", options.connect]
    again += ["--keys", options.keys] if options.keys else []
    again += ["--working-dir", options.working_dir] if options.working_dir != os.curdir else []
    _say(f"for its output and files, run: {shlex.join([*again, '--attach', job.id])}")
    return 0


def _attach(client: Client, options: argparse.Namespace) -> int:
    job, status = client.job(options.attach), 0
    try:
        result = job.result()
        write(1, result["stdout"])
        write(2, result["stderr"])
    except CommandFailed as error:
        _say(str(error))
        status = error.returncode if error.returncode > 0 else 128 - error.returncode
    except ServiceError as error:
        if job.status().state != "succeeded":
            raise
        _say(str(error))
    except (IsthmusError, CancelledError) as error:
        if job.status().task is None:
            raise
        _say(str(error))
        status = 1
    batches = client.options(drives=options.drives).stream(written.of_task, job.status().task)
    _bring_back(batches, LocalFolder(options.working_dir))
    return status
