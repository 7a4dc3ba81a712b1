"""Ends a backend worker with advice if its Python, which an address may name, lacks what isthmus needs.

`python -m isthmus.backend_worker` imports the package first, so the worker itself could not report this.
"""

import sys
from importlib.util import find_spec

if sys.orig_argv[1:3] == ["-m", "isthmus.backend_worker"] and find_spec("cloudpickle") is None:
    sys.exit(
        f"isthmus.backend_worker: {sys.executable} has no cloudpickle: install isthmus and the packages of "
        "the engine there, or name another Python"
    )
