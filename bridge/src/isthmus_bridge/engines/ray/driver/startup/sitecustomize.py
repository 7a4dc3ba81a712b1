"""Gives a starting worker of Ray the folder and import path of its driver, and the variables of its client.

Ray's own fields cannot share a folder with a driver, remove a variable or keep one secret, and a task may
replace each of them. Ray's machines may not have Isthmus, so this imports nothing of it. `job` and
`variables` are the other side.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import signal
import sys
import zlib
from importlib.machinery import PathFinder
from importlib.util import module_from_spec

# Importing `typing` would slow the start of every process.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

RUN = "ISTHMUS_RUN_OF_"
"""With the name of a driver, the variable that describes it."""
RUN_FILE = ".isthmus/run.json"
"""The same description in the `working_dir`, with the values of the program's own `env_vars`."""
MODULES = ".isthmus/py_modules"
KEY = "ISTHMUS_VARIABLES_KEY"
"""The variable that says where Ray's store has the `env` of a backend's client."""
KEY_PREFIX = "isthmus-variables:"
LATER = "ISTHMUS_LATER_"
"""Begins the name of a stored variable that is only set once Python runs."""
_IS_DONE = "ISTHMUS_RUN_ENTERED"
_HAS_VARIABLES = "ISTHMUS_HAS_VARIABLES"
_STORE_OPTION = "--gcs-address="
"""Only workers have it. The server of Ray Client starts in the `runtime_env` too, but runs no tasks."""
_CACHE = "__pycache__"


def _start() -> None:
    if not os.environ.get(_IS_DONE):
        names = [name for name in os.environ if name.startswith(RUN)]
        runs = [json.loads(os.environ[name]) for name in names]
        try:
            with open(RUN_FILE, "rb") as file:
                run, copy = json.load(file), os.getcwd()
        except FileNotFoundError:
            run, copy = max(runs, key=lambda one: one["started"], default=None), ""
        if not os.environ.pop(_HAS_VARIABLES, ""):
            if run is None:
                _restart_with_stored(os.environ.get(KEY, ""), sys.executable)
            else:
                _set_variables(run, runs)
                _restart_with_stored(run["key"], run["pythons"].get(sys.prefix, sys.executable))
        os.environ[_IS_DONE] = "1"
        for name in names:
            del os.environ[name]
        for name in [name for name in os.environ if name.startswith(LATER)]:
            os.environ[name.removeprefix(LATER)] = os.environ.pop(name)
        if run is not None:
            _enter(run, copy)
        elif KEY in os.environ and _has_this_module(os.getcwd()):
            # This working_dir only carries this module, so return to the folder of the raylet.
            os.chdir(os.environ["OLDPWD"])
            os.environ["PWD"] = os.getcwd()
    _import_hidden()


def _restart_with_stored(key: str, python: str) -> None:
    """Start this worker again with the stored variables, since the loader, Python and Ray read some early."""
    options = [word for word in sys.orig_argv if word.startswith(_STORE_OPTION)]
    if not key or not options:
        return
    environment = dict(os.environ)
    try:
        from ray._raylet import GcsClient  # type: ignore[attr-defined]

        store = GcsClient(address=options[0].removeprefix(_STORE_OPTION))
        variables = json.loads(store.internal_kv_get((KEY_PREFIX + key).encode(), None))
    except Exception as error:
        # Python would go on, and tasks would run without their variables.
        sys.stderr.write(f"isthmus: this worker cannot read its variables from Ray's store: {error!r}\n")
        os._exit(1)
    usual = _of_raylet()
    for name, value in variables.items():
        # A variable that differs from the raylet's comes from `env_vars`, which take precedence.
        if environment.get(name) == usual.get(name):
            environment.pop(name, None)
            environment |= {} if value is None else {name: value}
    os.execve(python, [python, *sys.orig_argv[1:]], environment | {_HAS_VARIABLES: "1"})


def _set_variables(run: dict[str, Any], runs: list[dict[str, Any]]) -> None:
    """An actor that all jobs share, as that of Ray Serve, passes on the variables of the job that made it."""
    others = [one for one in runs if one["name"] != run["name"]]
    has_own = len(others) < len(runs)
    usual = _of_raylet() if others or not has_own else {}
    for name, checksum in (pair for other in others for pair in other["checksums"].items()):
        is_theirs = name in os.environ and zlib.crc32(os.fsencode(os.environ[name])) == checksum
        if is_theirs and not (has_own and name in run["checksums"]):
            del os.environ[name]
            os.environ.update({name: usual[name]} if name in usual else {})
    for name, value in () if has_own else run["variables"].items():
        if os.environ.get(name) == usual.get(name):
            os.environ[name] = value


def _of_raylet() -> dict[str, str]:
    with contextlib.suppress(OSError), open(f"/proc/{os.getppid()}/environ", "rb") as file:
        return dict(os.fsdecode(one).partition("=")[::2] for one in file.read().split(b"\0"))
    return {}


def _enter(run: dict[str, Any], copy: str) -> None:
    """`copy` is Ray's copy of the driver's archive; empty if this worker has another `working_dir`."""
    is_shared = _hold(run["root"])
    is_moved = bool(copy) and not run["keeps_copy"]

    def here(path: str) -> str:
        """Where this machine has a path of the driver."""
        if is_shared or not copy:
            return path
        path = _moved(path, run["modules"], os.path.join(copy, MODULES))
        return _moved(path, run["working_dir"], copy) if is_moved else path

    first, last = (
        [here(one) for one in run[part] if os.path.exists(here(one))] for part in ("first", "last")
    )
    listed = [one for one in os.environ.get("PYTHONPATH", "").split(os.pathsep) if one]
    if not is_moved:
        # The working_dir that the program has chosen comes first.
        first = [one for one in sys.path if one == os.getcwd()] + first
    elif os.path.isdir(here(run["folder"])) and (run["root"] or run["place"] == place_of(run["folder"])):
        os.chdir(here(run["folder"]))
        if os.getcwd() != copy:
            # Python has made the relative entries of a task's PYTHONPATH absolute.
            sys.path[:] = [_moved(one, copy, os.getcwd()) for one in sys.path if one != copy]
            listed = [one for one in listed if one != copy]
    elif not run["working_dir"] and os.path.isdir(os.environ.get("OLDPWD", "")):
        # Ray's copy has nothing for the program, so return to the folder of the raylet.
        os.chdir(os.environ["OLDPWD"])
    os.environ["PWD"] = os.getcwd()
    sys.path[:] = dict.fromkeys([*first, *sys.path, *last])
    os.environ["PYTHONPATH"] = os.pathsep.join(dict.fromkeys([*first, *listed]))
    is_worker = any(word.startswith(_STORE_OPTION) for word in sys.orig_argv)
    if is_worker and is_moved and run["working_dir"] and not is_shared:
        _refuse_writes(copy)


def _refuse_writes(copy: str) -> None:
    """Let Linux end this worker at a write to the copy, which nobody would ever read.

    Ray calls nothing at the end of a task, and permissions would not stop a worker that runs as root.
    """
    folders = [path for path, _, _ in os.walk(copy) if _CACHE not in path]
    for folder in folders:
        os.makedirs(os.path.join(folder, _CACHE), exist_ok=True)
    if sys.platform == "linux":
        for folder in folders:
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGKILL)
            fcntl.fcntl(descriptor, fcntl.F_NOTIFY, fcntl.DN_CREATE | fcntl.DN_MODIFY)


def place_of(folder: str) -> list[object]:
    """Tells a folder from one with the same path on another machine."""
    return [os.uname().nodename, os.stat(folder).st_ino]


def _moved(path: str, old: str | None, new: str) -> str:
    return new + path[len(old) :] if old and f"{path}/".startswith(f"{old}/") else path


def _hold(root: str) -> bool:
    """Keep the driver's own folder as long as this process lives, if this machine has it."""
    try:
        fcntl.flock(os.open(root, os.O_RDONLY | os.O_DIRECTORY), fcntl.LOCK_SH)
    except OSError:
        return False
    return os.path.exists(os.path.join(root, "sent.json"))


def _import_hidden() -> None:
    """This module hides the one that the environment itself may have."""
    hidden = [one for one in sys.path if not _has_this_module(one)]
    spec = PathFinder.find_spec(__name__, hidden)
    if spec is not None and spec.loader is not None:
        spec.loader.exec_module(module_from_spec(spec))


def _has_this_module(folder: str) -> bool:
    with contextlib.suppress(OSError), open(os.path.join(folder, "sitecustomize.py"), "rb") as file:
        return _IS_DONE.encode() in file.read()
    return False


if __name__ == "sitecustomize":
    _start()
