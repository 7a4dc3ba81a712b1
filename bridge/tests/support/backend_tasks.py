"""Tasks for engines, whose workers cannot import the tests."""

from __future__ import annotations

from pathlib import Path
from typing import Any


def function_of_main(source: str, name: str) -> Any:
    """A function that is defined in the main module, as in a user's program."""
    space: dict[str, Any] = {"__name__": "__main__"}
    exec(source, space)
    return space[name]


def hold(path: str) -> Any:
    """A local function, which is pickled by value, because workers cannot import this module."""

    def held() -> int:
        import os
        import pathlib
        import time

        with open(f"{path}/starts", "a") as file:
            file.write(f"{os.getpid()}\n")
        while not pathlib.Path(path, "gate").exists():
            time.sleep(0.01)
        return os.getpid()

    return held


def started(folder: Path) -> list[int]:
    """The processes in which functions made by `hold` have started."""
    path = folder / "starts"
    return [int(line) for line in path.read_text().split()] if path.exists() else []
