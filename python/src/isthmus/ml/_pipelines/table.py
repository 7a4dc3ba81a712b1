"""Rows that print as a table."""

from __future__ import annotations

from html import escape
from typing import Any

from .limits import SHOWN_CHARACTERS_MAX


def shown(value: object) -> str:
    """A value as one short line."""
    text = "" if value is None else f"{value:.6g}" if isinstance(value, float) else str(value)
    text = " ".join("".join(one if one.isprintable() else " " for one in text).split())
    return text if len(text) <= SHOWN_CHARACTERS_MAX else text[: SHOWN_CHARACTERS_MAX - 3] + "..."


class Table(list[dict[str, Any]]):
    """A list with a dict for each row. It prints as a table, and `pandas.DataFrame` accepts it."""

    def _cells(self) -> list[list[str]]:
        names = list({name: None for row in self for name in row})
        return [[shown(name) for name in names], *([shown(row.get(name)) for name in names] for row in self)]

    def __repr__(self) -> str:
        cells = self._cells()
        widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
        return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in cells)

    def _repr_html_(self) -> str:
        rows = (
            "".join(f"<{tag}>{escape(cell)}</{tag}>" for cell in row)
            for number, row in enumerate(self._cells())
            for tag in ["td" if number else "th"]
        )
        return "<table>" + "".join(f"<tr>{row}</tr>" for row in rows) + "</table>"
