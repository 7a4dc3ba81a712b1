"""Finds the inputs of a call: what it opens through Python, and what its arguments and its code name.

The names stand in for what compiled libraries and child processes read, of which Python tells nothing.
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
import itertools
import logging
import os
import re
import sys
import time
import types
from collections.abc import Iterable, Iterator
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.limits import INPUT_VALUES_SEARCHED_MAX
from isthmus_bridge.runtime.imports import STANDARD, Stamp, is_installed, stamp
from isthmus_bridge.tasks.cached import libraries, shipped
from isthmus_bridge.tasks.cached.inputs import (
    DATABASE,
    FILE,
    NAMES,
    SETTINGS,
    TREE,
    VARIABLE,
    Input,
    is_open,
    open_databases,
    state,
    tree,
)
from isthmus_bridge.tasks.cached.keys import wrapped_by

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Watch"]

_EVENTS: Final = {
    "open": FILE,
    "os.rename": FILE,
    "os.listdir": NAMES,
    "os.scandir": NAMES,
    "sqlite3.connect": DATABASE,
}
_OF_THE_SYSTEM: Final = ("/proc/", "/sys/", "/dev/fd/", "/dev/std", STANDARD)
#: These read code, which counts through the fingerprint, or stored results.
_READ_NO_DATA: Final = (
    "importlib",
    "_frozen_importlib",
    "zipimport",
    "linecache",
    "isthmus_bridge.tasks.cached.",
)
#: Texts such as "/" and "." are usually separators. No path of Linux is longer than this.
_PATH: Final = re.compile(r"(?![./~]*$)[^\0\n]{1,4096}")
_PATTERN: Final = re.compile(r"[^*]*\*[^/]*\.\w+")
_VARIABLE: Final = re.compile(r"(?!ISTHMUS_)[A-Z][A-Z0-9_]*")
#: Code with one of these names may depend on a file by its absence, which Python does not report.
_PROBES: Final = frozenset({"access", "exists", "is_dir", "is_file", "isdir", "isfile", "lexists"})
_PROBE: Final = "probe"
#: Other texts that name no file stay out of a stored result, because they may be many, or secret.
_FILE_NAME: Final = re.compile(r"[\w./~ -]+\.[A-Za-z]\w{0,7}")
_NUMBERS: Final = frozenset({type(None), bool, int, float, bytes})

_active: Final[list[Watch]] = []
_own: Final[contextvars.ContextVar[Watch | None]] = contextvars.ContextVar("watch", default=None)


class Watch:
    """A context manager around one call."""

    def __init__(self, function: Any, arguments: Iterable[Any]) -> None:
        is_exempt = getattr(getattr(function, "func", None), "isthmus_reads_nothing", None) is True
        # The call may change its arguments.
        self._named = set() if is_exempt else set(_names([function, *arguments]))
        self._probes = (_PROBE, "") in self._named
        self._named.discard((_PROBE, ""))
        self._read: dict[tuple[str, str], Stamp | None] = {}
        self._written: set[str] = set()
        self._folder = stamp(".")
        self._began = time.time_ns()

    def __enter__(self) -> Self:
        _listen()
        self._token = _own.set(self)
        _active.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        _active.remove(self)
        _own.reset(self._token)

    def note(self, event: str, arguments: tuple[Any, ...]) -> None:
        """The call is about to use a file or a folder."""
        given = arguments[1] if event == "os.rename" else arguments[0]
        path = "." if given is None else os.fsdecode(given)
        if not os.path.isabs(path) and self._folder and os.stat(".").st_ino != self._folder[0]:
            path = os.path.abspath(path)
        flags = arguments[2] if event == "open" else 0
        if event == "os.rename" or flags & (os.O_WRONLY | os.O_CREAT):
            self._written.add(os.path.abspath(path))
        elif _is_data(path):
            # The call itself may change a file that it opens for both reading and writing.
            self._read.setdefault((_EVENTS[event], path), None if flags & os.O_RDWR else stamp(path))

    def inputs(self) -> list[Input]:
        """The inputs with their states, once the call has ended. Raises `OSError` if one has just changed."""
        used = set(filter(None, itertools.starmap(self._named_input, self._named)))
        for (kind, path), then in self._read.items():
            now = stamp(path)
            # A file that has gone was a temporary one.
            if os.path.abspath(path) not in self._written and (now or not then):
                if kind == FILE and then and now != then and os.path.isfile(path):
                    raise OSError(f"{path} has changed since the call opened it")
                used.add((kind, path))
        used = {(DATABASE if kind == FILE and is_open(name) else kind, name) for kind, name in used}
        used |= {(DATABASE, path) for path in open_databases() if _is_data(path)}
        if shipped.has_working_dir():
            used.add((SETTINGS, ""))
        return [(kind, shipped.portable(name), state(kind, name)) for kind, name in used]

    def _named_input(self, kind: str, name: str) -> tuple[str, str] | None:
        if kind == VARIABLE:
            return kind, name
        with contextlib.suppress(OSError, ValueError):
            path = os.path.expanduser(name) if name.startswith("~/") else name
            exists = os.access(path, os.F_OK)
            is_tree = os.path.isdir(path) if exists else _PATTERN.fullmatch(path)
            is_file = kind == FILE or (self._probes and _FILE_NAME.fullmatch(path))
            if not (exists or is_tree or is_file) or not _is_data(path):
                return None
            whole = os.path.abspath(path)
            if not is_tree:
                return None if whole in self._written or path.endswith(".py") else (FILE, path)
            opened = [*self._written, *(os.path.abspath(one) for how, one in self._read if how == FILE)]
            # If Python has shown which of its files are used, the others would only cause misses.
            files = None if any(one.startswith(whole + os.sep) for one in opened) else tree(path)
            # A folder that the call has changed is its output, and probably that of other calls too.
            if files is not None and all(facts[-1] < self._began for _, facts in files):
                return TREE, path
        return None


def _is_data(path: str) -> bool:
    return not (f"{path}/".startswith(_OF_THE_SYSTEM) or is_installed(path))


@functools.cache
def _listen() -> None:
    """A hook cannot be removed, so only an executor that computes a cached result gets it."""
    sys.addaudithook(_on_event)


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS or not _active:
        return
    frame = sys._getframe().f_back
    while (
        frame is not None
        and (name := frame.f_globals.get("__name__")) != "isthmus_bridge.tasks.cached.running"
    ):
        if str(name).startswith(_READ_NO_DATA):
            return
        frame = frame.f_back
    own = _own.get()
    # A thread that a call has started does not say whose it is.
    for watch in [own] if own is not None and own in _active else _active[:]:
        # A descriptor has no name, and the operation itself reports a wrong one.
        with contextlib.suppress(TypeError, ValueError, OSError):
            watch.note(event, arguments)


def _names(due: list[Any]) -> Iterator[tuple[str, str]]:
    """The paths and variables in these values, and without a kind the texts that may be paths.

    `_PROBE` tells that some code asks whether files exist.
    """
    seen: set[int] = set()
    for value in due:
        kind = type(value)
        if kind in _NUMBERS or id(value) in seen:
            continue
        seen.add(id(value))
        if issubclass(kind, (str, PurePath)):
            if _PATH.fullmatch(str(value)):
                yield "" if issubclass(kind, str) else FILE, str(value)
            continue
        if kind is types.CodeType and not {"environ", "getenv"}.isdisjoint(value.co_names):
            texts = (one for one in value.co_consts if type(one) is str)
            yield from ((VARIABLE, text) for text in texts if _VARIABLE.fullmatch(text))
        if kind is types.CodeType and not _PROBES.isdisjoint(value.co_names):
            yield _PROBE, ""
        if len(due) < INPUT_VALUES_SEARCHED_MAX:
            parts = list(itertools.islice(_parts(value, kind), INPUT_VALUES_SEARCHED_MAX))
            due += () if _NUMBERS.issuperset(map(type, parts)) else parts


def _parts(value: Any, kind: type) -> Iterable[Any]:
    if issubclass(kind, (list, tuple, set, frozenset, dict)):
        return dict.values(value) if issubclass(kind, dict) else iter(value)
    if kind is functools.partial:
        return value.func, value.args, value.keywords
    if kind is types.CodeType:
        return tuple(value.co_consts)
    if kind is types.FunctionType:
        return _captured(value)
    if issubclass(kind, (types.ModuleType, logging.Logger)) or hasattr(kind, "__isthmus_key__"):
        return ()
    return wrapped_by(value) or _attributes(value, kind)


def _attributes(value: Any, kind: type) -> Iterator[Any]:
    home = value if issubclass(kind, type) else kind
    if kind.__name__.endswith("Namespace") or libraries.version(home.__module__) is None:
        yield kind if home is kind else home.__bases__
        for name, part in list(vars(home).items()):
            if home is kind and type(part) is types.MemberDescriptorType:
                yield getattr(value, name, None)
        if kind.__dictoffset__:
            yield from (part for name, part in list(vars(value).items()) if name != "__module__")


def _captured(function: types.FunctionType) -> Iterator[Any]:
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):
            yield cell.cell_contents
    if libraries.version(function.__globals__.get("__name__")) is not None:
        return
    yield from (function.__code__, function.__defaults__, function.__kwdefaults__)
    codes = [function.__code__]
    for code in codes:
        codes += [one for one in code.co_consts if type(one) is types.CodeType]
        for value in map(function.__globals__.get, code.co_names):
            yield value
            if type(value) is types.ModuleType and libraries.version(value.__name__) is None:
                yield from map(vars(value).get, code.co_names)
