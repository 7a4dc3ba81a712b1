"""Python imports this at the start of each process that a driver starts. It adapts the engine's library."""

from __future__ import annotations

import importlib.util
import os
import runpy
import sys


def _start() -> None:
    here = os.path.dirname(os.path.abspath(__file__))
    sys.path[:] = [folder for folder in sys.path if folder != here]
    bridge = os.path.dirname(os.path.dirname(here))
    runpy.run_path(os.path.join(bridge, "runtime", "path_order.py"))["arrange"]()
    # A worker of Ray gets this variable. It stays in a working_dir that the program has given to Ray.
    start = os.environ.pop("ISTHMUS_START_FOLDER", "")
    if start and "working_dir_files" not in os.getcwd():
        os.chdir(start)
    # This module hides the one that the environment itself may have.
    own = sys.modules.pop(__name__)
    try:
        if importlib.util.find_spec(__name__):
            importlib.import_module(__name__)
    finally:
        sys.modules.setdefault(__name__, own)
    engine = os.environ.get("ISTHMUS_DRIVES")
    if not engine or "ISTHMUS_DRIVER_NOTES" not in os.environ or not importlib.util.find_spec(engine):
        return
    # This Python may not have the package, or another release of it.
    spec = importlib.util.spec_from_file_location("isthmus_bridge", os.path.join(bridge, "__init__.py"))
    assert spec is not None
    sys.modules.setdefault(spec.name, importlib.util.module_from_spec(spec))
    try:
        importlib.import_module("isthmus_bridge.drivers.current").adapter().install()
    except Exception as error:
        # Python would go on, and the program might use another engine than that of the cluster.
        sys.stderr.write(f"isthmus: {sys.executable} cannot drive {engine}: {error!r}\n")
        os._exit(1)


if __name__ == "sitecustomize":
    _start()
