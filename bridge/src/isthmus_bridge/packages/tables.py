"""Reads, checks and writes the tables of TOML files.

tomli reads TOML 1.1, as uv does, and `tomllib` does not. The libraries are imported on first use, because a
worker may have to fetch them first, and a bundle needs none.
"""

from __future__ import annotations

import textwrap
from pathlib import Path
from typing import Any

from isthmus_bridge.packages.plans import PackagesError

__all__ = ["Table", "get", "parsed", "write"]

Table = dict[str, Any]


def parsed(text: str, path: str) -> Table:
    """Raises `PackagesError`."""
    import tomli

    try:
        return tomli.loads(text)
    except ValueError as error:
        raise PackagesError(f"{path} is no valid {Path(path).name}: {error}") from None


def get(table: Table, key: str, kind: type = dict, items: type = object) -> Any:
    """The value of a dotted key, or an empty one. Raises `PackagesError` if it is of another kind."""
    above, _, last = key.rpartition(".")
    value = (get(table, above) if above else table).get(last, kind())
    inner = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    if not isinstance(value, kind) or not all(isinstance(one, items) for one in inner):
        words: dict[type, str] = {dict: "table", str: "string", list: "list"}
        what = words[kind] + (f" of {words[items]}s" if items in words else "")
        # Only in a whole URL does the worker find the secrets.
        shown = textwrap.shorten(repr(value), 200, break_long_words=False, break_on_hyphens=False)
        raise PackagesError(f"{key} has to be a {what}, and is {shown}")
    return value


def write(path: Path, table: Table) -> None:
    """Write the file, and create its folder."""
    import tomli_w

    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(tomli_w.dumps(table), "utf-8")
