"""The command of the plugin: `command.py FOLDER FILE.swift [COPY]`.

This file checks the version of Python before it imports the generator, so older versions can read it.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

#: Those of `executors.suitability`, which an older Python cannot import.
VERSIONS = ((3, 10), (3, 14))


def _main() -> int:
    if not VERSIONS[0] <= sys.version_info[:2] <= VERSIONS[1]:
        print(
            f"error: {sys.executable} is Python {sys.version_info[0]}.{sys.version_info[1]}, and Isthmus "
            "needs 3.10 to 3.14: name such a Python in ISTHMUS_PYTHON",
            file=sys.stderr,
        )
        return 1
    # The modules beside this file are no top-level ones, and an installed bridge may be another version.
    here = Path(__file__).resolve().parent
    sys.path[:] = [str(here.parents[2]), *(path for path in sys.path if Path(path).resolve() != here)]
    sys.dont_write_bytecode = True
    from isthmus_bridge.bindings.building import folders

    paths = [Path(one).absolute() for one in sys.argv[1:]]
    del sys.argv[1:]
    return folders.build(*paths)


if __name__ == "__main__":
    _status = _main()
    sys.stdout.flush()
    # Python would wait for the threads that a library has started.
    os._exit(_status)
