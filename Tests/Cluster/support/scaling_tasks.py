"""A task that runs until the test lets it go."""

from __future__ import annotations

import time
from pathlib import Path


class Gate:
    def __init__(self, path: Path) -> None:
        self.path = path
        path.touch()

    def __call__(self, size: int = 0) -> bytes:
        with self.path.open("a") as entries:
            entries.write("x")
        while self.path.exists() and not self.path.with_suffix(".open").exists():
            time.sleep(0.02)
        return b"v" * size

    @property
    def entered(self) -> int:
        return self.path.stat().st_size

    def open(self) -> None:
        self.path.with_suffix(".open").touch()
