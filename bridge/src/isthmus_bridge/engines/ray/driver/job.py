"""The `runtime_env` of a driver's job on Ray, which is the same for every cluster.

Its `working_dir` is an archive that no other job has, because Ray shares the copy of equal content among
jobs. Workers that can reach the driver's own folder work there, as after a plain `ray.init()`; see
`startup.sitecustomize`.

What a program sees:

- A worker on another machine: it works in Ray's copy of the folder as it was at `ray.init`, and cannot
  write there. If the folder had more than 448 MiB, the copy has only the files that the client has sent.
- The program's own `working_dir`: workers use Ray's copy of it. If it is a local folder or zip file, no other
  job shares that copy.
- `env_vars` of the program or a task: they take precedence over the driver's variables. The exception is a
  task's value that equals the one with which Ray's node was started, because a worker cannot tell the two
  apart. In `env_vars` and while it installs packages, Ray sees only the node's variables. A `PYTHONPATH`
  comes after the driver's folder.
- `packages`: on a Ray that the backend has started, workers use the driver's Python, unless a `runtime_env`
  gives them another. Any other Ray is compared at `ray.init`, so nodes that join later are not.
- A task that replaces both `working_dir` and `py_modules`: it gets neither the driver's folder, nor its
  modules, nor its variables.
"""

from __future__ import annotations

import inspect
import json
import os
import shutil
import sys
import time
import warnings
import zipfile
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.drivers import current, limits, run_folder
from isthmus_bridge.engines.ray.driver.startup import sitecustomize as startup
from isthmus_bridge.engines.ray.private_names import RAY
from isthmus_bridge.engines.ray.variables import has_image
from isthmus_bridge.runtime import path_order

__all__ = ["passed_variables", "runtime_env"]

_OF_THE_DRIVER: Final = frozenset({"PYTHONPATH", "RAY_ADDRESS", "RAY_CLIENT_MODE"})
_DOLLAR: Final = "$${ISTHMUS_NEVER_SET}"
"""Ray expands the variables in a value, and then drops the unknown ones. That leaves a plain `$` of this."""


def passed_variables(given: dict[str, Any]) -> dict[str, str | None]:
    """What Ray's store has to keep for the workers of a program that has given this `runtime_env`."""
    left_out = _OF_THE_DRIVER.union(given.get("env_vars") or ())
    variables = {name: value for name, value in current.changed_variables().items() if name not in left_out}
    if not has_image(given):
        return variables
    # After a plain `ray.init()`, a container does not inherit what the program has set either.
    if names := sorted(variables.keys() & current.shipped().variables):
        raise ValueError(
            f"Ray's workers in an image cannot get {', '.join(names)} from the client's env, because Ray "
            "would show the values in its logs and in the process list. Remove them from env, or pass them "
            "in the env_vars of the runtime_env if they are not secret"
        )
    return {}


def runtime_env(given: dict[str, Any], scratch: str, key: str, own_prefix: str) -> dict[str, Any]:
    """Add to what the program has given, which has precedence. `scratch` must exist until it is uploaded.

    `key` is that of the stored variables, and empty if there are none. `own_prefix` is the `sys.prefix` of
    a Ray that the backend has started on this machine, and empty for any other.
    """
    if has_image(given):
        return given
    shipped, own = current.shipped(), dict(given.get("env_vars") or {})
    # Ray refuses values that are no texts.
    known = {name: value for name, value in own.items() if isinstance(value, str) and "$" not in value}
    run = _description(shipped, known) | {"keeps_copy": bool(given.get("working_dir")), "key": key}
    run["pythons"] = {own_prefix: sys.executable} if shipped.packages else {}
    described = {startup.RUN + current.name(): json.dumps(run).replace("$", _DOLLAR)}
    # A task may replace either this or the working_dir, so both have the module.
    modules = [*(given.get("py_modules") or ()), startup.__file__]
    found = given | {"env_vars": described | own, "py_modules": modules}
    archive = Path(scratch, "working_dir.zip")
    if not given.get("working_dir"):
        _pack_folder(archive, shipped, 0 if own_prefix else limits.ARCHIVE_BYTES_MAX)
    elif not _pack_given(archive, given):
        modules += sorted(str(one) for one in _children(shipped.modules))
        return found
    with zipfile.ZipFile(archive, "a", strict_timestamps=False) as packed:
        if startup.RUN_FILE not in packed.namelist():
            packed.writestr(startup.RUN_FILE, json.dumps(run | {"variables": known}))
        if "sitecustomize.py" not in packed.namelist():
            packed.write(startup.__file__, "sitecustomize.py")
        for path in _below(shipped.modules):
            packed.write(path, Path(startup.MODULES, path.relative_to(shipped.modules or "")))
    return found | {"working_dir": str(archive)}


def _description(shipped: current.Shipped, variables: dict[str, str]) -> dict[str, Any]:
    root = os.path.dirname(shipped.working_dir or shipped.modules or "")
    folder, script = os.getcwd(), os.path.dirname(os.path.realpath(sys.argv[0] if sys.argv else ""))
    listed, last = (
        [os.path.abspath(one) for one in os.environ.get(name, "").split(os.pathsep) if one]
        for name in ("PYTHONPATH", path_order.VARIABLE)
    )
    # Without a working_dir, Ray itself would add the first two.
    inner = [os.path.abspath(one) for one in sys.path if isinstance(one, str)]
    first = [one for one in inner if one == script or (root and one.startswith(root + os.sep))] + [folder]
    first += [one for one in listed if not path_order.is_startup(one)]
    return {
        "name": current.name(),
        "started": time.time(),
        "root": root,
        "working_dir": shipped.working_dir,
        "modules": shipped.modules,
        "folder": folder,
        "place": startup.place_of(folder),
        "first": [one for one in dict.fromkeys(first) if one not in last or one in {script, folder}],
        "last": [one for one in listed if one in last],
        "checksums": {name: current.checksum(value) for name, value in variables.items()},
    }


def _children(folder: str | None) -> list[Path]:
    return [one for one in Path(folder).iterdir() if one.name != "__pycache__"] if folder else []


def _below(folder: str | None) -> list[Path]:
    """Its files and folders."""
    found = _children(folder)
    for path in found:
        found += _children(str(path)) if path.is_dir() and not path.is_symlink() else []
    return [path for path in found if path.is_file() or path.is_dir()]


def _pack_folder(archive: Path, shipped: current.Shipped, room: int) -> None:
    """The files that the program has written so far are left out if they take more than `room` bytes."""
    if shipped.working_dir is None:
        return
    paths = {str(path.relative_to(shipped.working_dir)): path for path in _below(shipped.working_dir)}
    sent = run_folder.sent(os.path.dirname(shipped.working_dir))
    if sum(path.stat().st_size for path in paths.values()) > room:
        # An archive cannot have a name that is not in UTF-8.
        wanted = (name for name, path in paths.items() if name in sent or path.is_dir())
        paths = {name: paths[name] for name in wanted if room or name.isprintable()}
        if room:
            warnings.warn(
                f"the folder of this driver has more than {room >> 20} MiB, so Ray's other machines get "
                "only the files that its client has sent",
                RuntimeWarning,
                stacklevel=4,
            )
    with zipfile.ZipFile(archive, "w", strict_timestamps=False) as packed:
        for name, path in paths.items():
            packed.write(path, name)


def _pack_given(archive: Path, given: dict[str, Any]) -> bool:
    """Pack the program's own working_dir by the rules of Ray. Returns false if it is no local one."""
    source = given["working_dir"]
    if not isinstance(source, (str, Path)):
        return False
    if not os.path.isdir(source):
        is_archive = str(source).endswith(".zip") and zipfile.is_zipfile(source)
        if is_archive:
            shutil.copyfile(source, archive)
        return is_archive
    how: dict[str, Any] = {}
    # Earlier releases always respect the file.
    if "include_gitignore" in inspect.signature(RAY.create_package).parameters:
        how["include_gitignore"] = os.environ.get("RAY_RUNTIME_ENV_IGNORE_GITIGNORE") != "1"

    def pack(folder: str, excludes: list[str] | None) -> None:
        RAY.create_package(folder, archive, excludes=excludes, **how)

    RAY.upload_working_dir(dict(given), upload_fn=pack, **how)
    return True
