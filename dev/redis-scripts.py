#!/usr/bin/env python3
"""Copies the Lua scripts of the Redis broker into a Swift file, so that both clients run the same text."""

from __future__ import annotations

import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TARGET = ROOT / "Sources/Libraries/IsthmusRedis/Generated/BrokerScripts.swift"


def swift() -> str:
    """The content of the Swift file."""
    parts = ["// Written by dev/redis-scripts.py. Do not edit.\n\nenum BrokerScripts {\n"]
    for name in ("common", "queue", "topic"):
        script = (ROOT / f"python/src/isthmus/_services/redis_broker/{name}.lua").read_text()
        parts.append(f'    static let {name} = #"""\n{textwrap.indent(script, " " * 8)}\n        """#\n')
    return "".join(parts) + "}\n"


if __name__ == "__main__":
    TARGET.write_text(swift())
