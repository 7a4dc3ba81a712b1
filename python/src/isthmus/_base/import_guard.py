"""Prevents modules from starting clusters or submitting tasks while another process imports them.

An executor imports the modules of the functions that it runs. If such a module starts a cluster or submits
tasks at its top level, and not under `if __name__ == "__main__":`, each executor would do the same. The new
executors would import the module again, and so on without end. The same applies to the main script in a child
process of `multiprocessing`.
"""

from __future__ import annotations

import multiprocessing.process
import sys
from types import FrameType

from ..errors import ClusterError


def check(what: str) -> None:
    """Raise `ClusterError` if an executor or a new child process is currently importing a module."""
    in_executor = "_isthmus" in sys.modules
    if not in_executor and not getattr(multiprocessing.process.current_process(), "_inheriting", False):
        return
    module = _imported(sys._getframe())
    if module is None:
        return
    where = "an executor, which needs it to run its functions," if in_executor else "a child process"
    raise ClusterError(
        f"module {module!r} {what} while {where} imports it: each process that imports it would do so again, "
        f'without end. Put that part of {module!r} under `if __name__ == "__main__":`, or into a '
        "function that is not called during the import"
    )


def _imported(frame: FrameType | None) -> str | None:
    """The name of the module whose top-level code calls this."""
    while frame is not None:
        if frame.f_code.co_name == "<module>":
            name = str(frame.f_globals.get("__name__"))
            # This is the bootstrap code of an executor or a child process, not a module of the user.
            return None if name == "__main__" else name
        frame = frame.f_back
    return None
