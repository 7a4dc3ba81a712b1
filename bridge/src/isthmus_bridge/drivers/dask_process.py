"""Gives a process of Dask the modules, working folder and variables of drivers, and takes them back.

This module, `dask_worker` and `dask_scheduler` are sent as text. They import nothing else of Isthmus.
"""

from __future__ import annotations

import contextlib
import contextvars
import filecmp
import functools
import importlib.machinery
import os
import shutil
import sys
import tempfile
import threading
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import distributed
import psutil

if TYPE_CHECKING:
    from collections.abc import Callable

MARK: Final = "isthmus-driver"
"""The annotation of a driver's tasks: its name, a hyphen, and a digest of its code and settings."""
RUN: Final = "isthmus_run"
"""The handler of workers for a driver's `Client.run`."""
PRIVATE: Final[dict[str, str]] = {}
"""Private names of Dask, which the driver takes from `adapters`."""

drivers: Final[list[Driver]] = []
calls: Final[list[Call]] = []
"""What runs in this process. The settings of the last one are in effect."""
current: Final[contextvars.ContextVar[Call | None]] = contextvars.ContextVar("isthmus_call", default=None)
undo: Final = contextlib.ExitStack()
"""It is closed when the last driver leaves."""
_restore: Final = contextlib.ExitStack()
_lock: Final = threading.RLock()
_imported: Final[set[str]] = set()
_OVERLAP: Final = (
    "a worker of Dask ran other work during an import or a seceded task, so that one of them may have seen "
    "the variables and the working folder of the other"
)


def wrap(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Until `undo`, call `wrapper` with an attribute and its arguments, instead of that attribute."""
    usual = getattr(owner, name)
    setattr(owner, name, functools.wraps(usual)(lambda *args, **how: wrapper(usual, *args, **how)))
    if drivers:
        undo.callback(setattr, owner, name, usual)


def mark_graphs(mark_of: Callable[[Any], str | None], name: Callable[[], str | None]) -> None:
    """Annotate what clients submit for a driver, and give its futures keys of their own."""

    def send(usual: Any, client: Any, message: dict[str, Any]) -> None:
        if message["op"] == "update-graph" and (mark := mark_of(client)):
            message["annotations"].data[MARK] = mark
        usual(client, message)

    wrap(distributed.Client, PRIVATE["send_to_scheduler"], send)
    # A key has only the name of a function, and so Dask would answer with the result of another version.
    wrap(
        distributed.client,
        "tokenize",
        lambda usual, *args, **how: usual(*args, *filter(None, [name()]), **how),
    )


class Driver:
    """What a driver has brought to one server; see `dask_parcel.pack`. It also finds its modules."""

    def __init__(self, parcel: dict[str, Any], server: Any) -> None:
        self.mark: str = parcel["mark"]
        self.server, self.problem = server, ""
        self.modules: dict[str, str] = {}
        self._also_here: set[str] = set()
        self._told: set[str] = set()
        self._root = tempfile.mkdtemp(prefix=f"{MARK}-", dir=os.path.abspath(server.local_directory))
        folder = parcel["folder"] and os.path.join(self._root, parcel["folder"])
        with _lock:
            if not _settings() and os.path.realpath("/proc/self/cwd") == folder:
                folder = None
        self.settings = (folder, parcel["variables"]) if folder or parcel["variables"] else None
        try:
            os.makedirs(folder or self._root, exist_ok=True)
            for name, (content, mode) in parcel["files"].items():
                path = Path(self._root, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
                path.chmod(mode)
            importlib.invalidate_caches()
            for name, (place, sources) in parcel["modules"].items():
                self._add(name, os.path.join(self._root, place), sources, is_used=name in parcel["imported"])
        except OSError as error:
            self.problem = f"the files of this driver cannot be stored at {server.address}: {error}"
        drivers.append(self)
        sys.meta_path.insert(0, self)

    def _add(self, name: str, folder: str, sources: dict[str, int], *, is_used: bool) -> None:
        loaded = None if name in _imported else getattr(sys.modules.get(name), "__spec__", None)
        finders = (one for one in sys.meta_path if not isinstance(one, Driver) and hasattr(one, "find_spec"))
        theirs = loaded or next(filter(None, (one.find_spec(name, None) for one in finders)), None)
        ours = importlib.machinery.PathFinder.find_spec(name, [folder])
        if ours is None or (theirs and theirs.origin and not ours.origin):
            return
        if theirs and (theirs.origin or not ours.origin):
            base = Path(next(iter(theirs.submodule_search_locations or ()), theirs.origin or "")).parent
            both = [one for one in sources if theirs.origin or (base / one).exists()]
            if filecmp.cmpfiles(folder, base, both, shallow=False)[0] != both:
                text = (
                    f"Dask has another module {name}, in {base}, which others may use: rename or update one"
                )
                self.warn(text)
                self.problem = text if is_used else self.problem
                return
            self._also_here.add(name)
            started = psutil.Process().create_time()
            if loaded and both and all((base / one).stat().st_ctime < started for one in both):
                return
        if loaded:
            # It may have been edited since its import.
            forget(name)
        self.modules[name] = folder

    def find_spec(self, name: str, path: Any = None, _target: Any = None) -> Any:
        """Dask unpickles values outside of tasks, so the modules are there for the whole process."""
        top, call = name.partition(".")[0], current.get()
        if top not in self.modules or (call and not call.driver and top in self._also_here):
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path or [self.modules[top], *sys.path])
        if spec is None:
            return None
        _imported.add(top)
        if spec.loader is None:
            # Otherwise, Python would look for a namespace package again on `sys.path`.
            spec.submodule_search_locations = list(spec.submodule_search_locations or ())
        elif call is None:
            vars(spec.loader)["exec_module"] = functools.partial(self._import, spec.loader)
        return spec

    def _import(self, loader: Any, module: Any) -> None:
        del loader.exec_module
        call = Call(self)
        try:
            call.begin()
            loader.exec_module(module)
        finally:
            call.end()

    def write(self, descriptor: int, text: str) -> None:
        """Send text to the driver's standard output or error."""
        self.server.log_event(MARK, (self.mark, descriptor, text.encode(errors="backslashreplace").decode()))

    def warn(self, text: str) -> None:
        """Tell the driver, once."""
        if text not in self._told:
            self._told.add(text)
            self.write(2, f"isthmus: {text}\n")

    def leave(self) -> None:
        """Remove its modules and files, unless a driver with the same ones needs them."""
        drivers.remove(self)
        sys.meta_path.remove(self)
        for name in _imported.difference(*(one.modules for one in drivers)):
            forget(name)
        heir = next((one for one in drivers if one.modules.keys() & self.modules.keys()), None)
        for root in [self._root, *_inherited.pop(self, ())]:
            if heir:
                _inherited.setdefault(heir, []).append(root)
            else:
                shutil.rmtree(root, ignore_errors=True)
        if not drivers:
            undo.close()


_inherited: Final[dict[Driver, list[str]]] = {}
"""The folders of drivers that have left, from which a module that is still in use may have been imported."""


def forget(top: str) -> None:
    """Remove a module and its submodules from the process."""
    _imported.discard(top)
    for name in [name for name in list(sys.modules) if name.partition(".")[0] == top]:
        del sys.modules[name]


def remove_upload(server: Any, plugin: Any) -> None:
    """Dask leaves the file and the module of `Client.upload_file` when its plugin is removed."""
    if type(plugin).__name__ in {"UploadFile", "SchedulerUploadFile"}:
        path = Path(server.local_directory, plugin.filename)
        for one in (path, *path.parent.glob(f"__pycache__/{path.stem}.*")):
            one.unlink(missing_ok=True)
        for name, module in list(sys.modules.items()):
            if "." not in name and str(getattr(module, "__file__", "")).startswith(str(path)):
                forget(name)


class Call:
    """A task, a method of an actor or an import. Without a driver, it is somebody else's."""

    def __init__(self, driver: Driver | None, task: Any = None) -> None:
        self.driver, self.task = driver, task
        self.settings = driver.settings if driver else None
        self.thread: threading.Thread | None = None
        self.pool: Any = None
        self.is_abandoned = self.is_node = False
        self.unsent = {1: "", 2: ""}

    def begin(self) -> None:
        """Give the process its settings."""
        with _lock:
            for other in (one for one in calls if one.settings != self.settings and not one.is_node):
                for driver in filter(None, (self.driver, other.driver)):
                    driver.warn(_OVERLAP)
            _switch([*calls, self])

    def end(self) -> None:
        """Undo `begin`, if that has been called."""
        with _lock:
            _switch([one for one in calls if one is not self])


def _settings() -> Any:
    return calls[-1].settings if calls else None


def _switch(running: list[Call]) -> None:
    before, calls[:] = _settings(), running
    if _settings() == before:
        return
    _restore.close()
    folder, variables = _settings() or (None, {})
    for name, text in variables.items():
        if name in os.environ:
            _restore.callback(os.environ.update, {name: os.environ[name]})
        _restore.callback(os.environ.pop, name, None)
        os.environ[name] = text
    if folder:
        # A descriptor also leads back to a folder that has been removed.
        back = os.open(".", getattr(os, "O_PATH", os.O_RDONLY))
        _restore.callback(os.close, back)
        _restore.callback(os.fchdir, back)
        os.chdir(folder)
