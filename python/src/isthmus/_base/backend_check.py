"""Gives advice if this process lacks what isthmus needs, before an import fails without any.

`python -m isthmus.backend_worker` imports the package first, so the worker itself could not report this.
"""

import sys
from importlib.util import find_spec

import isthmus_bridge

from .protocol_version import PROTOCOL_VERSION, mismatch

if sys.orig_argv[1:3] == ["-m", "isthmus.backend_worker"] and find_spec("cloudpickle") is None:
    sys.exit(
        f"isthmus.backend_worker: {sys.executable} has no cloudpickle: install isthmus and the packages of "
        "the engine there, or name another Python"
    )

# In an executor, the bridge is that of the worker, which may be another installation.
_number = getattr(isthmus_bridge, "PROTOCOL_VERSION", 1)
if _number != PROTOCOL_VERSION:
    raise ImportError(
        mismatch(isthmus_bridge.__path__[0], _number, None, f"the package isthmus of {sys.executable}")
    )
# A daemon thread can keep this module during Python's exit. Through the package it would keep every table of
# the bridge, and the objects of tasks in them would be finalised too late.
del isthmus_bridge
