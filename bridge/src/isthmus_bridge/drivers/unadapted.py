"""Finds the Python processes of a driver that have not run our `sitecustomize`, and so lack its engine.

Such a process runs none of our code, so it can only be recognised from outside, while it lives.
"""

from __future__ import annotations

import _thread
import contextlib
import os
import re
import shlex
import time
from pathlib import Path
from typing import Final

from isthmus_bridge.drivers import current, limits
from isthmus_bridge.runtime import path_order
from isthmus_bridge.runtime.debugging.scripts import children

__all__ = ["found", "warning_for", "watch"]

found: Final[list[str]] = []
"""The warning about the first such process, until somebody takes it to tell the client."""

_PYTHON: Final = re.compile(r"(python|pypy)[\d.]*t?")
#: These programs isolate Pythons for their own work, which needs no engine.
_TOOLS: Final = re.compile(r"pip[\d.]*|ensurepip|venv|virtualenv|isthmus(-local)?")
#: A part of the code with which uv inspects an interpreter.
_PROBE: Final = "get_interpreter_info"
#: One word of Python's options: those without a value, then at most one with a value.
_OPTIONS: Final = re.compile(r"-([^-cmWX]*)(?:([cmWX])(.*))?", re.DOTALL)


def watch() -> None:
    """Call it in the executor, before the driver runs."""
    # The driver does not see this thread in `threading`, and its end does not wait for it.
    with contextlib.suppress(RuntimeError):
        _thread.start_new_thread(_watch, (os.environ[current.ENGINE],))


def _watch(engine: str) -> None:
    while not (warning := warning_for(os.getpid(), engine)):
        time.sleep(limits.PROCESS_LOOK_SECONDS)
    found.append(warning)


def warning_for(parent: int, engine: str) -> str:
    """Describe a process below `parent` that is not adapted; empty if there is none."""
    for process in children(parent):
        # A process may end at any time, or belong to another user.
        with contextlib.suppress(OSError):
            words = _words(process, "cmdline")
            is_python = bool(words) and bool(_PYTHON.fullmatch(os.path.basename(words[0])))
            flags, program = _invocation(words[1:]) if is_python else ("", "".join(words[:1]))
            if _TOOLS.fullmatch(os.path.basename(program)) or _PROBE in program:
                continue
            # A fork is adapted if its parent is. The command is read again because an ending process
            # loses its variables, and one that calls `exec` gets others.
            is_new = is_python and words != _words(parent, "cmdline")
            if is_new and (cause := _cause(process, flags)) and words == _words(process, "cmdline"):
                shown = " ".join(shlex.join([os.path.basename(words[0]), *words[1:]]).split())
                return (
                    f"has started `{shown:.80}`, which is not redirected to the cluster's {engine.title()}. "
                    f"If that process uses {engine.title()}, {cause}"
                )
            if warning := warning_for(process, engine):
                return warning
    return ""


def _words(process: int, name: str) -> list[str]:
    return os.fsdecode(Path(f"/proc/{process}/{name}").read_bytes()).split("\0")[:-1]


def _invocation(arguments: list[str]) -> tuple[str, str]:
    """The letters of Python's options, and its script, module or code."""
    flags, rest = "", iter(arguments)
    for word in rest:
        if word == "-" or not (match := _OPTIONS.fullmatch(word)):
            return flags, word
        flags += match[1]
        if match[2]:
            value = match[3] or next(rest, "")
            if match[2] in "cm":
                return flags, value
    return flags, ""


def _cause(process: int, flags: str) -> str:
    """What to change, so that a Python is adapted; empty if it is."""
    if isolating := [one for one in flags if one in "IES"]:
        return f"start it without -{isolating[0]}"
    variables = dict(one.partition("=")[::2] for one in _words(process, "environ"))
    if current.NOTES not in variables or current.ENGINE not in variables:
        return "pass the driver's environment variables on to it"
    if not any(map(path_order.is_startup, variables.get("PYTHONPATH", "").split(os.pathsep))):
        return "add to PYTHONPATH instead of replacing it, as in PYTHONPATH=src:$PYTHONPATH"
    return ""
