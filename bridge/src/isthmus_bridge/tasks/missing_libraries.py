"""Errors that may come from what is installed here, and not from the task.

The traceback of such an error begins with a line that names the host and the versions concerned. As text, it
gets wherever the error does: to Swift, to dependent tasks and into stored results. A Python client compares
it with its own versions.
"""

from __future__ import annotations

import os
import re
import sys
import traceback
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Final

from isthmus_bridge.base.installed import distribution
from isthmus_bridge.runtime.imports import OWN
from isthmus_bridge.tasks.cached import libraries

__all__ = ["LINE", "MISSING", "concerned", "first_line", "lack", "version"]

MISSING: Final = "missing"
LINE: Final = re.compile(
    r"^The task ran on (.*?), in (.*), with (\w+ [^\s,]+(?:, \w+ [^\s,]+)*)\.$", re.MULTILINE
)
"""What `first_line` writes if there are versions: the host, its Python, and modules with their versions."""

_MODULES_MAX: Final = 40
"""Keeps the line readable. Those that the error itself points to come first."""
_CAUSES_MAX: Final = 10
"""Causes may form a cycle."""


def lack(error: BaseException, *, is_loading: bool) -> str:
    """A text that is equal for equal errors if another worker might not raise this one; otherwise empty."""
    causes = _causes(error)
    # It is that of another task, for which the other workers have been tried.
    if any(type(one).__name__ == "_RemoteTraceback" for one in causes):
        return ""
    found = next(filter(_is_missing, causes), error if is_loading else None)
    return "" if found is None else ascii(f"{type(found).__name__}: {found}")[:200]


def _is_missing(error: BaseException) -> bool:
    if isinstance(error, AttributeError) and type(error.obj) is ModuleType:
        return _is_foreign(_top(error.obj))
    if isinstance(error, AttributeError):
        # From a pickle that the task loads itself.
        found = re.match(r"Can't (?:get attribute|resolve path) \S+ on <?module '(\w+)", str(error))
        return found is not None and _is_foreign(found[1])
    return isinstance(error, ImportError)


def first_line(error: BaseException, *, is_loading: bool) -> str:
    """Where the task ran, and with which versions. Empty if the error has nothing to do with them."""
    found = {name: version(name)[1] for name in concerned(error, is_loading=is_loading)}
    for one in _causes(error):
        if isinstance(one, ModuleNotFoundError) and one.name and one.name.isidentifier():
            found[one.name] = MISSING
    versions = [f"{name} {number}" for name, number in found.items() if number][:_MODULES_MAX]
    if not versions and not lack(error, is_loading=is_loading):
        return ""
    place = f"The task ran on {os.uname().nodename}, in {sys.executable}"
    return f"{place}, with {', '.join(versions)}.\n" if versions else f"{place}.\n"


def concerned(error: BaseException, *, is_loading: bool) -> list[str]:
    """The top-level modules whose version may explain the error."""
    names: list[str] = []
    for one in _causes(error):
        if isinstance(one, ImportError):
            names.append(one.name or "")
        elif isinstance(one, AttributeError):
            # Unpickling names the module only in its message.
            names += [_top(one.obj), *re.findall(r"module '(\w+)", str(one))]
        elif not is_loading and not isinstance(one, TypeError):
            continue
        frames = [frame for frame, _ in traceback.walk_tb(one.__traceback__)]
        names += [str(frame.f_globals.get("__name__")) for frame in reversed(frames)]
        # A function that does not know an argument has no frame, so look at what its caller uses.
        for frame in frames[-1:] if isinstance(one, TypeError) else ():
            used = [*frame.f_locals.values(), *map(frame.f_globals.get, frame.f_code.co_names)]
            names += map(_top, used)
    found = _foreign(names)
    # A pickle may call a constructor with other arguments than it has here. That leaves no trace.
    return _foreign(list(sys.modules)[::-1]) if is_loading and not found else found


def version(top: str) -> tuple[str, str]:
    """The distribution of a top-level module, and its version; each empty if it is not known."""
    owners = (libraries.version(top) or "").split()
    # Several distributions may share a namespace.
    if len(owners) == 1 and (found := distribution(owners[0]))[1]:
        return found
    module = sys.modules.get(top)
    own = vars(module).get("__version__") if type(module) is ModuleType else None
    return "", own if isinstance(own, str) and re.fullmatch(r"[\w.+!-]{1,40}", own) else ""


def _causes(error: BaseException) -> list[BaseException]:
    found = [error]
    while (cause := found[-1].__cause__) is not None and len(found) < _CAUSES_MAX:
        found.append(cause)
    return found


def _top(value: object) -> str:
    """The top-level module that a value comes from. Proxies and lazy modules are not asked."""
    kind = type(value)
    if kind is ModuleType:
        name = vars(value).get("__name__")
    else:
        is_named = issubclass(kind, (type, FunctionType, BuiltinFunctionType))
        name = getattr(value if is_named else kind, "__module__", "")
    return name.partition(".")[0] if isinstance(name, str) else ""


def _foreign(names: list[str]) -> list[str]:
    return list(filter(_is_foreign, dict.fromkeys(name.partition(".")[0] for name in names)))


def _is_foreign(top: str) -> bool:
    return top.isidentifier() and top[:2] != "__" and top not in OWN and top not in sys.stdlib_module_names
