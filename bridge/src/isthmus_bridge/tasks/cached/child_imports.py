"""Finds the user's modules that a child process with Python imports, from its command line."""

from __future__ import annotations

import ast
import itertools
import os
import sys
from collections.abc import Iterable, Iterator, Sequence

from isthmus_bridge.tasks.cached.inputs import is_data

__all__ = ["imported_files"]


def imported_files(words: Sequence[str], folder: str, variables: object) -> set[str]:
    """The source files that a script, a module after `-m` or the text after `-c` may lead to.

    The child runs in `folder`. `variables` are its environment, or None if it inherits that.
    """
    environment = variables if isinstance(variables, dict) else os.environ
    listed = os.fsdecode(environment.get("PYTHONPATH", "")).split(os.pathsep)
    scripts = [os.path.join(folder, word) for word in words if word.endswith(".py")]
    due = list(filter(os.path.isfile, scripts))
    starts = [*map(os.path.dirname, due), *(os.path.join(folder, one) for one in listed), folder, *sys.path]
    roots = [root for root in dict.fromkeys(starts) if is_data(os.path.abspath(root) + os.sep)]
    has_python = any(os.path.basename(word).startswith("python") for word in words)
    for option, word in itertools.pairwise(words if has_python else ()):
        if option == "-m":
            due += _files(f"{word}.__main__", roots)
        elif option == "-c":
            due += _imported(word.encode(errors="replace"), folder, roots)
    found: set[str] = set()
    for path in map(os.path.normpath, due):
        if path not in found and is_data(os.path.abspath(path)):
            found.add(path)
            with open(path, "rb") as file:
                due += _imported(file.read(), os.path.dirname(path), roots)
    return found


def _imported(source: bytes, folder: str, roots: Sequence[str]) -> Iterator[str]:
    try:
        nodes = ast.walk(ast.parse(source))
    except (SyntaxError, ValueError, RecursionError):
        return
    for node in nodes:
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from _files(alias.name, roots)
        elif isinstance(node, ast.ImportFrom):
            places = [os.path.join(folder, *[".."] * (node.level - 1))] if node.level else roots
            for alias in node.names:
                yield from _files(f"{node.module or '__init__'}.{alias.name}", places)
                yield from _files(alias.name, places if node.module is None else ())


def _files(module: str, roots: Iterable[str]) -> Iterator[str]:
    """Those of a module and of the packages around it."""
    for root in roots:
        for path in itertools.islice(itertools.accumulate([root, *module.split(".")], os.path.join), 1, None):
            yield from filter(os.path.isfile, (f"{path}.py", os.path.join(path, "__init__.py")))
