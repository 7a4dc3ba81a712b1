"""What can go wrong with a file."""

from __future__ import annotations

from isthmus_bridge.runtime.files.reading import FileNotShared as FileNotShared  # noqa: PLC0414 - old pickles

from ...errors import IsthmusError


class GraphFileError(IsthmusError, ValueError):
    """A graph file is damaged or ambiguous.

    `path` names the file, and `cause` the problem. `line` counts from 1; it is the row in a Parquet file, and
    None if the problem concerns the whole file.
    """

    def __init__(self, path: str, line: int | None, cause: str, unit: str = "line") -> None:
        super().__init__(path, line, cause, unit)
        self.path, self.line, self.cause, self._unit = path, line, cause, unit

    def __str__(self) -> str:
        place = "" if self.line is None else f", {self._unit} {self.line}"
        return f"{self.path}{place}: {self.cause}"


class CutInQuotes(Exception):
    """A piece ends inside a quoted field, so the next piece does not begin with a row."""


class BadLine(Exception):
    """A fault in a block of text, whose lines count from 0."""

    def __init__(self, line: int, cause: str) -> None:
        super().__init__(line, cause)
        self.line, self.cause = line, cause
