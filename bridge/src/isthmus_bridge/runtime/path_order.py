"""Puts folders of `PYTHONPATH` behind the installed packages, which that variable cannot express.

Each Python has to do that when it starts: through our `sitecustomize`, or in a built environment through a
copy of this file. A task may start any Python, so this imports nothing of the bridge, and has only syntax
that Python 2 knows.
"""

import os
import sys

__all__ = ["VARIABLE", "arrange", "is_startup", "reorder", "with_startup"]

VARIABLE = "ISTHMUS_PATH_LAST"
_STARTUP = "/drivers/startup"


def is_startup(folder):
    # type: (str) -> bool
    """Whether it is the folder of our `sitecustomize`, in this installation or in another."""
    return folder.endswith("/isthmus_bridge" + _STARTUP)


def with_startup(folders):
    # type: (list[str]) -> str
    """A `PYTHONPATH` of these folders, with which a new Python calls `reorder`."""
    bridge = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    return os.pathsep.join([bridge + _STARTUP] + [one for one in folders if not is_startup(one)])


def reorder():
    # type: () -> None
    """Move the folders that `VARIABLE` lists to the end of the import path."""
    last = set(map(os.path.abspath, _listed(VARIABLE))) - {os.path.dirname(os.__file__)}
    # What a program has put in front of the `PYTHONPATH` that it got is meant to come first.
    start = next((index for index, one in enumerate(sys.path) if is_startup(one)), 0)
    sys.path[start:] = sorted(sys.path[start:], key=last.__contains__)


def arrange():
    # type: () -> None
    """Reorder the import path of this process, and have its children do the same. May be called again."""
    if not os.environ.get(VARIABLE):
        return
    # Our `sitecustomize` is still there if another one has hidden it.
    sys.path[:] = [one for one in sys.path if not is_startup(one)]
    reorder()
    # Built environments outlast an upgrade, and an old copy of this file would move that folder too.
    last, folders = _listed(VARIABLE), _listed("PYTHONPATH")
    os.environ[VARIABLE] = os.pathsep.join(last)
    if set(last) & set(folders):
        os.environ["PYTHONPATH"] = with_startup(folders)


def _listed(variable):
    # type: (str) -> list[str]
    text = os.environ.get(variable)
    return [one for one in text.split(os.pathsep) if not is_startup(one)] if text else []
