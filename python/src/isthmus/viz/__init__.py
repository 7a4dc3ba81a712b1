"""Pictures and maps of more points and lines than a browser can hold. The data stays in the cluster.

scene = isthmus.viz.points("trips/*.parquet", "x", "y", by="kind")
scene.save("trips.png", width=2000)
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from isthmus_bridge.base import advice, oldest

if TYPE_CHECKING:
    from ._graphs import graph
    from ._scenes import lines, points
    from .scene import Scene

__all__ = ["Scene", "graph", "lines", "points"]

#: The public names with their modules. A task imports only what it needs, and so starts faster.
_MODULES = {"Scene": "scene", "graph": "_graphs", "lines": "_scenes", "points": "_scenes"}
#: The modules of the extra, with the names of their packages.
_PACKAGES = {"numpy": "numpy", "pyarrow": "pyarrow", "PIL": "pillow", "cmap": "cmap"}

if not TYPE_CHECKING:  # type checkers would accept any name

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        oldest.require(*_PACKAGES.values(), "xstatic-leaflet")
        try:
            return getattr(import_module(f".{_MODULES[name]}", __name__), name)
        except ModuleNotFoundError as error:
            if error.name not in _PACKAGES:
                raise
            raise ModuleNotFoundError(
                f"pictures need {_PACKAGES[error.name]}, which is not installed: "
                + advice.installing(_PACKAGES[error.name], "viz"),
                name=error.name,
            ) from None

    def __dir__() -> list[str]:
        return list({*globals(), *_MODULES})
