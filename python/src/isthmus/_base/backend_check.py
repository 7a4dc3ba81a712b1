"""Gives advice if this process lacks what isthmus needs, before an import fails without any.

`python -m isthmus.backend_worker` imports the package first, so the worker itself could not report this.
"""

import sys
from importlib.util import find_spec

if sys.orig_argv[1:3] == ["-m", "isthmus.backend_worker"] and find_spec("cloudpickle") is None:
    sys.exit(
        f"isthmus.backend_worker: {sys.executable} has no cloudpickle: install isthmus and the packages of "
        "the engine there, or name another Python"
    )

# An executor has loaded the bridge of its worker before any task runs.
if "_isthmus" in sys.modules and "isthmus_bridge.base" not in sys.modules:
    raise ImportError(
        f"this worker is of an older release than the package isthmus of {sys.executable}: upgrade the "
        "worker, or install the worker's release of isthmus there"
    )
