"""Reads and writes TOML."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import json
import sys
import textwrap
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.packages.newer_toml import as_older
from isthmus_bridge.packages.plans import PackagesError

__all__ = ["Table", "get", "has_parser", "parsed", "write"]

Table = dict[str, Any]

_PARSER: Final = "tomllib" if sys.version_info >= (3, 11) else "tomli"


def has_parser() -> bool:
    """A list of packages can be installed without one."""
    return importlib.util.find_spec(_PARSER) is not None


def parsed(text: str, path: str) -> Table:
    """Raises `PackagesError`."""
    if not has_parser():
        raise PackagesError(f"a project needs tomli there: {sys.executable} -m pip install tomli")
    loads, text = importlib.import_module(_PARSER).loads, text.removeprefix("\ufeff")
    with contextlib.suppress(ValueError):
        return dict(loads(text))
    try:
        return dict(loads(as_older(text)))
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
    """The standard library has no writer."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(_section(table, ""), "utf-8")


def _section(table: Table, name: str) -> str:
    """Each key has a line of its own, since uv quotes the line of a mistake."""
    text = "".join(f"{_line(key)} = {_line(one)}\n" for key, one in table.items() if type(one) is not dict)
    for key, one in table.items():
        if type(one) is dict:
            text += f"[{name}{_line(key)}]\n" + _section(one, f"{name}{_line(key)}.")
    return text


def _line(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_line(key)} = {_line(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_line, value)) + "]"
    if isinstance(value, float):
        return repr(value)
    return json.dumps(value, ensure_ascii=False, default=lambda date: date.isoformat())
