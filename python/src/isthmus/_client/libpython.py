"""Tells an embedded cluster where the library of this Python is, so that it need not start one to ask.

Nothing is kept from one start to the next. `PythonEnvironment` in the Swift code asks in all other cases, and
explains why a Python cannot be used.
"""

from __future__ import annotations

import contextlib
import os
import sys
import sysconfig

from isthmus_bridge.executors.suitability import is_supported_version


def link_into(directory: str) -> None:
    """Link the library that the cluster would try first, unless a new `sys.executable` may differ."""
    folder, name, is_free_threaded = sysconfig.get_config_vars("LIBDIR", "INSTSONAME", "Py_GIL_DISABLED")
    if sys.implementation.name != "cpython" or is_free_threaded or not folder or ".so" not in (name or ""):
        return
    if not is_supported_version():
        return
    # Executors do not get these variables.
    if "PYTHONHOME" in os.environ or "PYTHONPLATLIBDIR" in os.environ:
        return
    library = f"{folder}/{name}"
    # Without the link, the start only takes longer.
    with contextlib.suppress(OSError):
        # The environment may have been made anew, with another Python, while this program ran.
        if os.path.samefile("/proc/self/exe", sys.executable) and os.path.exists(library):
            os.symlink(library, f"{directory}/libpython")
