"""Reads Python sources, and writes which modules, classes and functions contain, import and call which."""

from __future__ import annotations

import ast
import csv
import warnings
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import isthmus

#: Some installations have these and others do not, and tests would outnumber everything else.
SKIPPED = {"test", "tests", "idle_test", "site-packages", "dist-packages"}

Edge = tuple[str, str]
DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def dotted(node: ast.expr) -> str | None:
    """`a.b.c` as a text; None for any other kind of expression."""
    if isinstance(node, ast.Attribute) and (owner := dotted(node.value)):
        return f"{owner}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else None


def imported(tree: ast.Module, package: list[str]) -> dict[str, str]:
    """The full name behind each name that an import binds."""
    names: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names |= {alias.asname or alias.name: alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            base = package[: len(package) + 1 - node.level] if node.level else []
            origin = ".".join([*base, *filter(None, [node.module])])
            names |= {alias.asname or alias.name: f"{origin}.{alias.name}" for alias in node.names}
    return names


def edges_within(node: ast.AST, owner: str, names: dict[str, str]) -> Iterator[Edge]:
    """What the code of `owner` defines, calls and inherits from."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, DEFINITIONS):
            inner = f"{owner}.{child.name}"
            yield owner, inner
            own = {"self": inner, "cls": inner} if isinstance(child, ast.ClassDef) else {}
            yield from edges_within(child, inner, names | own if own else names)
            continue
        is_base = isinstance(node, ast.ClassDef) and isinstance(child, ast.expr)
        used = child.func if isinstance(child, ast.Call) else child if is_base else None
        if isinstance(used, ast.expr) and (name := dotted(used)):
            first, dot, rest = name.partition(".")
            if first in names:
                yield owner, names[first] + dot + rest
        yield from edges_within(child, owner, names)


def read_module(path: Path, root: Path) -> tuple[set[str], set[Edge]]:
    """The names that a file defines, and its edges. Some of those lead to names that no file defines."""
    *package, stem = path.relative_to(root).with_suffix("").parts
    module = ".".join(package if stem == "__init__" and package else [*package, stem])
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(path.read_bytes())
    except (SyntaxError, ValueError):
        return set(), set()
    names = imported(tree, package)
    edges = {(module, name) for name in names.values()}
    if "." in module:
        edges.add((module.rpartition(".")[0], module))
    names |= {node.name: f"{module}.{node.name}" for node in tree.body if isinstance(node, DEFINITIONS)}
    return {module, *defined_within(tree, module)}, edges | set(edges_within(tree, module, names))


def defined_within(node: ast.AST, owner: str) -> Iterator[str]:
    """The full names of the classes and functions."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, DEFINITIONS):
            yield f"{owner}.{child.name}"
            yield from defined_within(child, f"{owner}.{child.name}")
        elif not isinstance(child, ast.expr):
            yield from defined_within(child, owner)


def write_edges(client: isthmus.Client, root: Path, file: Path) -> None:
    """Parse each module below `root` in a task, and write a table of `source`, `target` and `weight`."""
    paths = [path for path in sorted(root.rglob("*.py")) if SKIPPED.isdisjoint(path.relative_to(root).parts)]
    # The names within a package begin with its own.
    root = root.parent if (root / "__init__.py").exists() else root
    defined: set[str] = set()
    edges: set[Edge] = set()
    for names, found in client.map(read_module, paths, [root] * len(paths)):
        defined |= names
        edges |= found
    kept = sorted(edge for edge in edges if edge[0] != edge[1] and defined.issuperset(edge))
    users = Counter(target for _, target in kept)
    with file.open("w", newline="", encoding="utf-8") as output:
        table = csv.writer(output)
        table.writerow(["source", "target", "weight"])
        for source, target in kept:
            # A definition stays near its owner. That a module imports `os`, as most do, says little.
            is_owner = target.rpartition(".")[0] == source
            table.writerow([source, target, 1 if is_owner else round(users[target] ** -0.5, 3)])
