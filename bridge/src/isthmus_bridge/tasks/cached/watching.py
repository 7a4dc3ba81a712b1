"""Finds the inputs of a call: what it opens through Python, and what its arguments and its code name.

The names stand in for what compiled libraries and child processes read, of which Python tells nothing.
The outputs of the call are stored and checked like its inputs.

The search for names covers the first 10,000 values, including the arguments of nested tasks. A mentioned
folder or pattern counts with up to 10,000 entries, unless the call modifies it or opens a file in it through
Python. A path that was only looked for must still exist, or still be missing. The configuration files at the
top of a `working_dir` count by name, because libraries look for them.

The audit hook and the wrapper of `os.stat` stay installed after the call. The hook slows down code that calls
`id()` very often, such as `copy.deepcopy`.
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
from collections.abc import Container, Iterable, Iterator
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base import client_features
from isthmus_bridge.base.limits import (
    INPUT_FOLDER_ENTRIES_MAX,
    INPUT_VALUES_SEARCHED_MAX,
    SUBMITTED_VALUES_SEARCHED_MAX,
)
from isthmus_bridge.runtime.files.names import is_url, shown
from isthmus_bridge.runtime.imports import OWN, Stamp, is_installed, stamp
from isthmus_bridge.tasks.cached import libraries, probes, shipped
from isthmus_bridge.tasks.cached.child_imports import imported_files
from isthmus_bridge.tasks.cached.inputs import (
    DATABASE,
    ENVIRONMENT,
    FILE,
    FOLDER,
    NAMES,
    NETWORK,
    PATH,
    PRESENCE,
    PROGRAM,
    SETTINGS,
    SHIPPED,
    TREE,
    UNTRACKED,
    VARIABLE,
    Input,
    is_data,
    is_open,
    open_databases,
    state,
    tree,
)
from isthmus_bridge.tasks.cached.keys import wrapped_by
from isthmus_bridge.tasks.cached.outputs import Outputs, paths_in

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Watch"]

_READS: Final = {"open": FILE, "os.listdir": NAMES, "os.scandir": NAMES, "sqlite3.connect": DATABASE}
#: The place of the written file among the arguments of each event.
_WRITES: Final = {"os.rename": 1, "os.link": 1, "os.symlink": 1, "os.truncate": 0}
#: The place of the command line among the arguments of each event.
_STARTS: Final = {"subprocess.Popen": 1, "os.system": 0, "os.posix_spawn": 1}
#: The second event shows the use of a connection that an earlier task has opened.
_CONNECTS: Final = ("socket.connect", "http.client.send")
_EVENTS: Final = frozenset(
    {*_READS, *_WRITES, *_STARTS, *_CONNECTS, "os.mkdir", "os.stat", "isthmus.read", "isthmus.submit"}
)
#: Libraries run these to examine the machine, as scikit-learn does to count the cores.
_MACHINE_PROBES: Final = frozenset({"fc-list", "ldconfig", "lscpu", "nvidia-smi", "uname"})
#: The modules of Isthmus that call the user's function, which may be one of the standard library.
_CALLERS: Final = ("isthmus_bridge.tasks.", "isthmus.ml._pipelines.")
#: These read code, which counts through the fingerprint, or stored results.
_READ_NO_DATA: Final = (
    "importlib",
    "_frozen_importlib",
    "zipimport",
    "linecache",
    "isthmus_bridge.tasks.cached.",
)
#: What a shell, an option or a script in a command line may take for a path.
_WORDS: Final = (re.compile(r"""[^\s'"<>|&;()=,]+"""), re.compile(r"""(?<=['"])[^'"]+(?=['"])"""))
_PATTERN: Final = re.compile(r"[^*]*\*[^/]*\.\w+")
#: The worker sets the others for each slot, and a call may get any slot.
_VARIABLE: Final = re.compile(r"(?!ISTHMUS_|(CUDA|HIP)_VISIBLE_DEVICES)[A-Z][A-Z0-9_]*")
#: Code with one of these names may depend on a file by its absence, also without `os.stat`.
_PROBES: Final = frozenset({"access", "exists", "is_dir", "is_file", "isdir", "isfile", "lexists"})
_PROBE: Final = "probe"
#: Tells that a call has more values than are searched.
_UNSEARCHED: Final = "unsearched"
#: The kind of a word of a command line.
_ARGUMENT: Final = "argument"
_PROGRAMS: Final = ("/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/")
#: Other texts that name no file stay out of a stored result, because they may be many, or secret.
_FILE_NAME: Final = re.compile(r"[\w./~ -]+\.[A-Za-z]\w{0,7}")
_NUMBERS: Final = frozenset({type(None), bool, int, float, bytes})

_active: Final[list[Watch]] = []
_own: Final[contextvars.ContextVar[Watch | None]] = contextvars.ContextVar("watch", default=None)


class Watch:
    """A context manager around one call. If the call returns, `close` has to follow."""

    def __init__(self, function: Any, arguments: Iterable[Any]) -> None:
        self._is_exempt = getattr(getattr(function, "func", None), "isthmus_reads_nothing", None) is True
        # Such a function stores the value of another call, whose function and arguments it may be given.
        behind = (one.isthmus_call for one in arguments if hasattr(type(one), "isthmus_call"))
        # The call may change its arguments.
        self._named: set[tuple[str, str]] = set()
        self._probes = False
        self._has_unsearched = False
        #: The variables that the code names, with their states before the call.
        self._variables: dict[str, str | None] = {}
        #: The inputs whose changes a hit cannot notice, each with words for what the call does.
        self._unseen: dict[tuple[str, str], str] = {}
        self._mention([*behind] if self._is_exempt else [function, *arguments])
        self._submitted_values = 0
        self._commands: set[tuple[str, ...]] = set()
        self._read: dict[tuple[str, str], Stamp | None] = {}
        self._outputs = Outputs(is_elsewhere=self._is_exempt)
        self._written = self._outputs.written
        #: The paths whose existence the call has tested, and whether each was missing.
        self._tested: dict[str, bool] = {}
        self._folder = stamp(".")
        self._state_of_folder = state(FOLDER, "")
        self._began = time.time_ns()

    def __enter__(self) -> Self:
        _listen()
        self._expect_writes(() if self._is_exempt else self._named)
        self._token = _own.set(self)
        _active.append(self)
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        _active.remove(self)
        _own.reset(self._token)
        if kind is not None:
            self.close()

    def close(self) -> None:
        """Other calls may write the files of this one from now on."""
        self._outputs.overlaps.close()

    def _mention(self, values: list[Any]) -> None:
        """The list grows by the parts that are searched."""
        found = set(_names(values))
        self._probes |= (_PROBE, "") in found
        self._has_unsearched |= (_UNSEARCHED, "") in found
        variables = {(kind, name) for kind, name in found if kind == VARIABLE}
        self._variables = {name: state(kind, name) for kind, name in variables} | self._variables
        self._named |= found - {(_PROBE, ""), (_UNSEARCHED, ""), *variables}
        # Compiled libraries read URLs without an audit event.
        if url := next((name for _, name in found if is_url(name) and not name.startswith("file:")), None):
            self._unseen[NETWORK, ""] = f"names the URL {shown(url)}"

    def _expect_writes(self, named: Iterable[tuple[str, str]]) -> None:
        paths = (name for kind, name in named if kind == FILE or _FILE_NAME.fullmatch(name))
        self._outputs.overlaps.mention(path for path in paths if os.path.isdir(os.path.dirname(path) or "."))

    def note(self, event: str, arguments: tuple[Any, ...]) -> None:
        """The call is about to use a file, a folder, a program, a server or the cluster."""
        if event in _STARTS:
            folder, variables = arguments[2:4] if event == "subprocess.Popen" else (None, None)
            self._note_command(arguments[_STARTS[event]], folder, variables)
        elif event == "isthmus.submit":
            self._note_task(*arguments)
        elif event == "isthmus.read":
            self._unseen[UNTRACKED, ""] = arguments[0]
        elif event in _CONNECTS:
            # The address of a Unix socket is a path. `multiprocessing` uses those.
            if event != "socket.connect" or isinstance(arguments[1], tuple):
                self._unseen[NETWORK, ""] = "connects to a server"
        else:
            self._note_file(event, arguments)

    def _note_task(self, function: Any, *arguments: Any) -> None:
        """The call mentions what it passes to a nested task. That task's code is among its own already."""
        if type(function).__name__ == "Command":
            self._unseen[PROGRAM, ""] = "submits a command"
        if self._submitted_values >= SUBMITTED_VALUES_SEARCHED_MAX:
            self._has_unsearched = True
            return
        is_plain = type(function) is types.FunctionType
        values = [*arguments, *(_closure(function) if is_plain else [function])]
        self._mention(values)
        self._submitted_values += len(values)

    def _note_file(self, event: str, arguments: tuple[Any, ...]) -> None:
        path = self._path(arguments[_WRITES.get(event, 0)])
        flags = arguments[2] if event == "open" else 0
        if event == "os.stat":
            self._tested.setdefault(path, arguments[1])
        elif event == "os.mkdir" or (event == "os.rename" and os.path.isdir(arguments[0])):
            self._outputs.folders.add(path)
        elif event in _WRITES or flags & (os.O_WRONLY | os.O_CREAT):
            self._outputs.note(path, appends=flags & (os.O_APPEND | os.O_RDWR) == os.O_APPEND)
        elif is_data(path):
            # The call itself may change a file that it opens for both reading and writing.
            self._read.setdefault((_READS[event], path), None if flags & os.O_RDWR else stamp(path))

    def _path(self, given: Any) -> str:
        path = "." if given is None else os.fsdecode(given)
        if not os.path.isabs(path) and self._folder and os.stat(".").st_ino != self._folder[0]:
            return os.path.abspath(path)
        return path

    def _note_command(self, command: Any, folder: Any, variables: Any) -> None:
        """The call mentions the words of a command line too, also those that it has computed."""
        self._outputs.has_children = True
        parts = list(map(os.fsdecode, command if isinstance(command, (list, tuple)) else [command]))
        if parts and os.path.basename(parts[0]) not in _MACHINE_PROBES:
            self._unseen[PROGRAM, ""] = "runs a program"
        for word in {*parts, *(word for part in parts for form in _WORDS for word in form.findall(part))}:
            # Python and the programs of the system may differ between machines without any effect.
            if PATH.fullmatch(word) and word != sys.executable and not word.startswith(_PROGRAMS):
                path = word if folder is None else os.path.join(os.fsdecode(folder), word)
                self._named.add((_ARGUMENT, self._path(path)))
                self._expect_writes([(_ARGUMENT, self._path(path))])
        if folder is not None:
            self._outputs.folders.add(self._path(folder))
        # A shell's command line is one part.
        words = [*parts, *(word for part in parts if " " in part for word in _WORDS[0].findall(part))]
        start = "" if folder is None else os.fsdecode(folder)
        pairs = itertools.pairwise(["", *words])
        code = (start, *(word for before, word in pairs if word.endswith(".py") or before in {"-m", "-c"}))
        # A call may start one script thousands of times.
        if len(code) > 1 and code not in self._commands:
            self._commands.add(code)
            self._named.update(
                (_ARGUMENT, self._path(one)) for one in imported_files(words, start, variables)
            )

    def inputs(self, result: Any = None) -> list[Input]:
        """The inputs and the outputs with their states, once the call has ended.

        Raises `OSError` if an input has just changed, or another call has written an output too.
        """
        returned = paths_in(result)
        texts = [name for _, name in self._named if not self._is_exempt]
        read = {os.path.abspath(path) for kind, path in self._read if kind == FILE}
        used = self._outputs.found(returned, texts, read)
        named = set(filter(None, itertools.starmap(self._named_input, self._named)))
        used.update(named)
        # One file beside much data is usual. Several that Python has not opened suggest a list of paths.
        unopened = (path for _, path in named if os.path.abspath(path) not in read)
        if self._has_unsearched and sum(1 for _ in unopened) > 1:
            self._unseen[UNTRACKED, ""] = f"names files among more than {INPUT_VALUES_SEARCHED_MAX:,} values"
        for path, was_missing in self._tested.items():
            whole = os.path.abspath(path)
            is_own = whole in self._written or path in self._outputs.folders
            if whole not in read and not is_own and is_data(path):
                used.add((FILE if was_missing else PRESENCE, path))
        for (kind, path), then in self._read.items():
            now = stamp(path)
            # A file that has gone was a temporary one.
            if os.path.abspath(path) not in self._written and (now or not then):
                if kind == FILE and then and now != then and os.path.isfile(path):
                    raise OSError(f"{path} has changed since the call opened it")
                used.add((kind, path))
        used = {(DATABASE if kind == FILE and is_open(name) else kind, name) for kind, name in used}
        used |= {(DATABASE, path) for path in open_databases() if is_data(path)}
        if shipped.has_working_dir():
            used.add((SETTINGS, ""))
        if any(shipped.portable(path) != path for path in returned):
            used.add((SHIPPED, ""))
        states = [(kind, shipped.portable(name), state(kind, name)) for kind, name in used]
        # An absolute path that the call was not given may come from `Path.cwd()` or `abspath`.
        given = tuple(f"{name.rstrip('/')}/" for kind, name in self._named if kind != _ARGUMENT)
        if any(os.path.isabs(name) and not f"{name}/".startswith(given) for _, name in used):
            states.append((FOLDER, "", self._state_of_folder))
        states += [(VARIABLE, name, before) for name, before in self._variables.items()]
        # Nothing reports which other variables a call reads, so all count.
        states.append((ENVIRONMENT, "", state(ENVIRONMENT, "")))
        # With a state, it is a miss for a release that takes it for a missing file.
        states += [(kind, name, "unseen") for kind, name in self._unseen]
        self._outputs.overlaps.require_none()
        return states

    def doubt(self, trusted: Container[str]) -> str:
        """Words for an unseen input that is not trusted, or an empty text. Call it after `inputs`."""
        unseen = self._unseen.items()
        return next(
            (words for (kind, name), words in unseen if kind not in trusted and name not in trusted), ""
        )

    def _named_input(self, kind: str, name: str) -> tuple[str, str] | None:
        with contextlib.suppress(OSError, ValueError):
            path = os.path.expanduser(name) if name.startswith("~/") else name
            exists = os.access(path, os.F_OK)
            is_tree = os.path.isdir(path) if exists else _PATTERN.fullmatch(path)
            is_file = kind == FILE or (self._probes and _FILE_NAME.fullmatch(path))
            if not (exists or is_tree or is_file) or not is_data(path):
                return None
            whole = os.path.abspath(path)
            if not is_tree:
                is_module = path.endswith(".py") and kind != _ARGUMENT
                return None if whole in self._written or is_module else (FILE, path)
            opened = [*self._written, *(os.path.abspath(one) for how, one in self._read if how == FILE)]
            # If Python has shown which of its files are used, the others would only cause misses.
            # Whether another task has changed the folder for this call is not known.
            if self._is_exempt or any(one.startswith(whole + os.sep) for one in opened):
                return None
            if (files := tree(path)) is None:
                self._unseen[UNTRACKED, path] = (
                    f"names {path}, which has more than {INPUT_FOLDER_ENTRIES_MAX:,} entries"
                )
            # A folder that the call has changed is its output, and probably that of other calls too.
            elif all(facts[-1] < self._began for _, facts in files):
                return TREE, path
        return None


@functools.cache
def _listen() -> None:
    """A hook cannot be removed, so only an executor that computes a cached result gets it."""
    sys.addaudithook(_on_event)
    probes.install(_on_event)
    client_features.observers.append(_on_event)


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS or not _active:
        return
    frame = sys._getframe().f_back
    if event == "os.stat":
        # That is the frame of the probe.
        frame = frame and frame.f_back
    if event == "os.stat" and not _is_test_of_data(frame, is_missing=arguments[1]):
        return
    if event in _CONNECTS and _is_of_client(frame):
        return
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


def _origin(frame: types.FrameType | None) -> tuple[str, str]:
    """The module and the file of the nearest code outside the standard library; empty if there is none."""
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if module == "__main__" or module.partition(".")[0] not in sys.stdlib_module_names:
            return module, frame.f_code.co_filename
        frame = frame.f_back
    return "", ""


def _is_test_of_data(frame: types.FrameType | None, *, is_missing: bool) -> bool:
    """What a library finds and does not open, and what Isthmus looks for, differs between machines."""
    module, file = _origin(frame)
    return bool(module) and module.partition(".")[0] not in OWN and (is_missing or not is_installed(file))


def _is_of_client(frame: types.FrameType | None) -> bool:
    module, _ = _origin(frame)
    return module.partition(".")[0] in OWN and not module.startswith(_CALLERS)


def _names(due: list[Any]) -> Iterator[tuple[str, str]]:
    """The paths and variables in these values, and without a kind the texts that may be paths.

    `_PROBE` tells that some code asks whether files exist, and `_UNSEARCHED` that values were left out.
    """
    seen: set[int] = set()
    for value in due:
        kind = type(value)
        if kind in _NUMBERS or id(value) in seen:
            continue
        seen.add(id(value))
        if issubclass(kind, (str, PurePath)):
            if PATH.fullmatch(str(value)):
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
    if len(due) > INPUT_VALUES_SEARCHED_MAX:
        yield _UNSEARCHED, ""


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


def _closure(function: types.FunctionType) -> Iterator[Any]:
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):
            yield cell.cell_contents


def _captured(function: types.FunctionType) -> Iterator[Any]:
    yield from _closure(function)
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
