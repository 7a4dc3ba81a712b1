"""Packs what a driver sends to Dask's servers: its code, folder and variables, and our own modules."""

from __future__ import annotations

import functools
import hashlib
import os
import pickle
import sys
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.adapters import DASK
from isthmus_bridge.drivers import current

__all__ = ["ENGINE", "Remote", "pack", "plugin", "private_names"]

ENGINE: Final = "ISTHMUS_DASK"
"""The variable that describes the scheduler, as JSON."""
_SUFFIXES: Final = (".py", ".so")
_OF_THE_SERVERS: Final = sys.stdlib_module_names | {
    "__main__", "_isthmus", "cloudpickle", "dask", "distributed", "isthmus", "isthmus_bridge",
}  # fmt: skip
_LOAD: Final = """
import sys, types
for name, text in texts.items():
    if prefix + name not in sys.modules:
        module = sys.modules[prefix + name] = types.ModuleType(prefix + name)
        exec(compile(text.replace("isthmus_bridge.drivers.", prefix), f"<{name}>", "exec"), vars(module))
sys.modules[prefix + "dask_process"].PRIVATE.update(private)
found = getattr(sys.modules[prefix + place], attribute)
"""


class Remote:
    """Is unpickled as a global of one of our modules, or as its result for `args`, also without Isthmus."""

    def __init__(self, module: str, name: str, *args: Any) -> None:
        self._values = {"place": module, "attribute": name, "args": args}

    def __reduce__(self) -> Any:
        folder, names = Path(__file__).parent, ("dask_process", "dask_worker", "dask_scheduler")
        texts = {name: (folder / f"{name}.py").read_text(encoding="utf-8") for name in names}
        # A server may have the modules of another release too.
        values = {"texts": texts, "prefix": f"isthmus_{_digest(texts)}_", "private": private_names()}
        expression = "exec(load, globals()) or (found(*args) if args else found)"
        return eval, (expression, {"load": _LOAD, **values, **self._values})


def private_names() -> dict[str, str]:
    """See `dask_process.PRIVATE`."""
    methods = {name: getattr(DASK, name).__name__ for name in ("send_to_scheduler", "task_to_message")}
    return methods | {"threads": DASK.place("threads_of")[1].lstrip(".")}


def plugin(parcel: dict[str, Any]) -> bytes:
    """The pickle of the plugin that unpacks a parcel on each worker."""
    return pickle.dumps(Remote("dask_worker", "Plugin", parcel))


def pack(at_start: dict[str, str], *, is_local: bool) -> dict[str, Any]:
    """What this process needs. Servers that are local use its files in place, as a `LocalCluster` does."""
    shipped = current.shipped()
    roots = tuple(os.path.realpath(one) for one in (shipped.working_dir, shipped.modules) if one)
    variables = {name: os.environ[name] for name in shipped.variables if name in os.environ}
    files, content = ({}, "") if is_local else _files(roots)
    # A module may read these when it is imported.
    context = _digest((roots, content, sorted(variables.items())))
    if is_local:
        changed = os.environ.items() - at_start.items()
        variables |= {name: text for name, text in sorted(changed) if not name.startswith("ISTHMUS_")}

    def there(folder: str) -> str | None:
        inside = (
            os.path.relpath(folder, Path(one).parent) for one in roots if Path(folder).is_relative_to(one)
        )
        return folder if is_local else next(inside, None)

    modules: dict[str, tuple[str, dict[str, int]]] = {}
    for folder in map(os.path.realpath, reversed(sys.path)):
        is_shipped = folder.startswith(roots)
        if (place := there(folder)) and os.path.isdir(folder) and (is_shipped or not _is_installed(folder)):
            for name, sources in _modules(Path(folder), is_shipped).items():
                # As in Python's search, a folder without `__init__.py` does not hide a module.
                if name not in modules or {f"{name}.py", f"{name}/__init__.py"} & sources.keys():
                    modules[name] = place, sources
    versions = {f"the module {name}": _digest((context, found)) for name, found in modules.items()}
    versions |= {f"the variable {name}": _digest(text) for name, text in variables.items()}
    working = there(os.getcwd())
    return {
        "mark": f"{current.name()}-{_digest((context, working, sorted(versions.items())))}",
        "files": files, "folder": working, "variables": variables, "modules": modules, "versions": versions,
        "imported": modules.keys() & sys.modules.keys(), "is_local": is_local,
    }  # fmt: skip


def _digest(value: object) -> str:
    return hashlib.blake2b(
        value if isinstance(value, bytes) else ascii(value).encode(), digest_size=8
    ).hexdigest()


def _is_installed(folder: str) -> bool:
    return folder.startswith(os.path.realpath(Path(os.__file__).parent)) or any(
        Path(folder).glob("*.dist-info")
    )


@functools.cache
def _files(roots: tuple[str, ...]) -> tuple[dict[str, tuple[bytes, int]], str]:
    """The content and the mode of each file, and a digest of all."""
    files = {
        str(path.relative_to(Path(root).parent)): (path.read_bytes(), path.stat().st_mode & 0o700)
        for root in roots
        for path in sorted(Path(root).rglob("*"))
        if path.is_file() and "__pycache__" not in path.parts
    }
    return files, _digest([(name, _digest(content)) for name, (content, _) in files.items()])


@functools.cache
def _modules(folder: Path, is_shipped: bool) -> dict[str, dict[str, int]]:
    """The files of each top-level module, with the times of their last change."""
    found: dict[str, dict[str, int]] = {}
    for place, folders, names in os.walk(folder, followlinks=True):
        inner, sources = (
            Path(place).relative_to(folder),
            sorted(one for one in names if one.endswith(_SUFFIXES)),
        )
        # A script may lie in a home folder, which is too large to be searched.
        is_code = is_shipped or sources or not inner.parts or inner.parts[0] in sys.modules
        folders[:] = sorted(one for one in folders if is_code and one.isidentifier())
        for path in (inner / one for one in sources):
            name = path.parts[0].partition(".")[0]
            if name not in _OF_THE_SERVERS and (folder / path).exists():
                found.setdefault(name, {})[str(path)] = (folder / path).stat().st_mtime_ns
    return found
