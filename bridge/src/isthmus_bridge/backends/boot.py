"""Makes the code of this package importable in a worker that does not have it installed.

This file needs only the standard library. It is sent as text or by value. If an engine needs a module that
its workers can import, this file can be copied there unchanged.
"""

import contextlib
import importlib
import importlib.abc
import importlib.util
import json
import sys
import threading
import zlib
from typing import Any


class Carried(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    """Imports modules from source texts that were sent to the worker."""

    def __init__(self, sources: "dict[str, str]") -> None:
        self.sources = sources

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:  # noqa: ARG002
        """Find the module if its source was sent."""
        if name not in self.sources:
            return None
        is_package = any(other.startswith(name + ".") for other in self.sources)
        return importlib.util.spec_from_loader(name, self, is_package=is_package)

    def create_module(self, spec: Any) -> None:  # noqa: ARG002
        """Create an ordinary module."""
        return

    def exec_module(self, module: Any) -> None:
        """Execute the module's source."""
        parts = module.__name__.split(".") + ["__init__"] * hasattr(module, "__path__")
        module.__file__ = "<isthmus>/" + "/".join(parts) + ".py"
        exec(compile(self.sources[module.__name__], module.__file__, "exec"), module.__dict__)


def install(python: str, digest: str, package: bytes) -> str:
    """Make `isthmus_bridge` importable here. Returns a description of the problem, or an empty string."""
    here = f"{sys.version_info[0]}.{sys.version_info[1]}"
    if here != python:
        return f"{sys.executable} is Python {here}, but the calls come from Python {python}"
    # Do not use a global of this module, because it would be pickled together with the functions.
    with vars(threading).setdefault("isthmus_lock", threading.Lock()):
        found: Any = sys.modules.get("isthmus_bridge")
        if found is None:
            sources = json.loads(zlib.decompress(package))
            for name in [name for name in sources if name.partition(".")[0] != "isthmus_bridge"]:
                # Prefer modules that are installed in the worker.
                with contextlib.suppress(ImportError, ValueError):
                    if importlib.util.find_spec(name.partition(".")[0]) is not None:
                        del sources[name]
            sys.meta_path.insert(0, Carried(sources))
            found = importlib.import_module("isthmus_bridge")
            found.__carried__ = digest
        other = getattr(found, "__carried__", None)
        if other is None:
            try:
                other = importlib.import_module("isthmus_bridge.backends.carrying").carried().digest
            except (ImportError, AttributeError, OSError):
                other = "an unknown one"
            found.__carried__ = other
    if other != digest:
        return f"{sys.executable} has loaded another release of isthmus ({other}, not {digest}): restart it"
    return ""


def run(python: str, digest: str, package: bytes, *task: Any, **how: Any) -> Any:
    """Run a group of calls; see `remote.run`. If none of them was run, returns the reason as a text."""
    problem = install(python, digest, package)
    if problem:
        return problem
    remote: Any = importlib.import_module("isthmus_bridge.backends.remote")
    return remote.run(*task, **how)
