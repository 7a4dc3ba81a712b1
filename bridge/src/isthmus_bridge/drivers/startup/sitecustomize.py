"""Python imports this at its start. It orders the import path, and in a driver adapts the engine's library.

A task may start any Python, so this has only syntax that Python 2 knows.
"""

import os
import sys

_HERE = os.path.dirname(os.path.abspath(__file__))
_BRIDGE = os.path.dirname(os.path.dirname(_HERE))


def _order_path():
    # type: () -> None
    # Until this is done, a folder that belongs last could hide `runpy` and the modules that it imports.
    names = {}  # type: dict[str, object]
    with open(os.path.join(_BRIDGE, "runtime", "path_order.py"), "rb") as file:
        exec(file.read(), names)
    names["reorder"]()  # type: ignore[operator]
    is_startup = names["is_startup"]
    sys.path[:] = [one for one in sys.path if one != _HERE and not is_startup(one)]  # type: ignore[operator]


def _import_hidden():
    # type: () -> None
    """This module hides the one that the environment itself may have."""
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError as error:
        if getattr(error, "name", __name__) != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, own)


def _adapt(engine):
    # type: (str) -> None
    import importlib.util

    if not importlib.util.find_spec(engine):
        return
    # This Python may not have the package, or another release of it.
    spec = importlib.util.spec_from_file_location("isthmus_bridge", os.path.join(_BRIDGE, "__init__.py"))
    assert spec is not None
    assert spec.loader is not None
    try:
        if spec.name not in sys.modules:
            sys.modules[spec.name] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(sys.modules[spec.name])
        importlib.import_module("isthmus_bridge.drivers.current").adapter().install()
    except Exception as error:
        # Python would go on, and the program might use another engine than that of the cluster.
        sys.stderr.write("isthmus: " + sys.executable + " cannot drive " + engine + ": " + repr(error) + "\n")
        os._exit(1)


def _prepare_debugging():
    # type: () -> None
    import importlib.util

    # This Python may have another release of the package, so ours does not stay in `sys.modules`.
    known = set(sys.modules)
    spec = importlib.util.spec_from_file_location("isthmus_bridge", os.path.join(_BRIDGE, "__init__.py"))
    assert spec is not None
    sys.modules.setdefault(spec.name, importlib.util.module_from_spec(spec))
    try:
        importlib.import_module("isthmus_bridge.runtime.debugging.listener").start()
        importlib.import_module("isthmus_bridge.runtime.debugging.script_debugger").install()
    except ImportError:
        # The program matters more, and `isthmus stack` says that it tells none.
        return
    finally:
        for name in set(sys.modules) - known:
            if name.startswith(spec.name):
                del sys.modules[name]


def _start():
    # type: () -> None
    _order_path()
    _import_hidden()
    if "ISTHMUS_DRIVER_NOTES" in os.environ and sys.hexversion >= 0x03080000:
        _prepare_debugging()
    engine = os.environ.get("ISTHMUS_DRIVES")
    if engine and "ISTHMUS_DRIVER_NOTES" in os.environ and sys.version_info.major > 2:
        _adapt(engine)


if __name__ == "sitecustomize":
    _start()
