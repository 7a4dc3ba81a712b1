"""The files of the page, which are the same when it is served and when it is exported."""

from __future__ import annotations

import functools
import json
from pathlib import Path
from typing import Any

TYPES = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
}


@functools.cache
def static() -> dict[str, Path]:
    """The files that do not depend on the scene, by name."""
    try:
        from xstatic.pkg import leaflet
    except ImportError:
        raise ImportError(
            "a map needs Leaflet: install xstatic-leaflet, or the extra `viz` of isthmus"
        ) from None
    own = (path for path in Path(__file__).with_name("page").iterdir() if path.suffix in TYPES)
    return {
        path.name: path
        for path in (*own, *(Path(leaflet.BASE_DIR, f"leaflet.{end}") for end in ("js", "css")))
    }


def script(value: Any) -> bytes:
    """Data as the page loads it: see page/data.js."""
    return f"atlas.receive({json.dumps(value, separators=(',', ':'), allow_nan=False)});\n".encode()
