"""The public names of both clients, read from their source code without a build or an installation.

A name is `Type`, `Type.member` or `Type.member(parameter)`, and `Type(parameter)` for a constructor. Only
named and optional parameters are listed, unless the type has a property with the same name. Inherited members
are not listed. For example, a Python future also has the methods of `concurrent.futures.Future`.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTHON = ROOT / "python" / "src" / "isthmus"
SWIFT = ROOT / "Sources" / "Libraries" / "Isthmus"

#: Names of the standard library that the package re-exports.
PASSED_ON = {"ALL_COMPLETED", "FIRST_COMPLETED", "FIRST_EXCEPTION"}


def python_names() -> set[str]:
    """The public names of the package, and the options of tasks."""
    package = ast.parse((PYTHON / "__init__.py").read_text())
    exported: set[str] = set()
    for node in package.body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            exported = set(ast.literal_eval(node.value))
    names = set(exported) - PASSED_ON
    files = {path: ast.parse(path.read_text()).body for path in sorted(PYTHON.rglob("*.py"))}
    for path, node in ((path, node) for path, body in files.items() for node in body):
        if isinstance(node, ast.ClassDef) and node.name in exported:
            # Members that a public class inherits from a private one count as its own.
            for one in (node, *_private_bases(node, path, files, exported)):
                names |= _members(node.name, one)
        elif isinstance(node, ast.FunctionDef) and node.name in exported:
            names |= {f"{node.name}({parameter})" for parameter in _parameters(node)}
        if isinstance(node, ast.ClassDef) and node.name == "TaskOptions":
            fields = [item.target for item in node.body if isinstance(item, ast.AnnAssign)]
            names |= {f"options({ast.unparse(field)})" for field in fields}
    # These options are not public, see TaskOptions.
    return _without_repeats(names) - {"options(quiet)", "options(role)"}


def _private_bases(
    node: ast.ClassDef, path: Path, files: dict[Path, list[ast.stmt]], exported: set[str]
) -> Iterator[ast.ClassDef]:
    """Several modules have a class of the same name, so this follows the imports."""
    homes = {
        alias.name: path.parents[item.level - 1].joinpath(*(item.module or "").split(".")).with_suffix(".py")
        for item in _statements(files[path])
        if isinstance(item, ast.ImportFrom) and item.level
        for alias in item.names
    }
    for name in {ast.unparse(base).partition("[")[0] for base in node.bases} - exported:
        home = homes.get(name, path)
        for base in _statements(files.get(home, [])):
            if isinstance(base, ast.ClassDef) and base.name == name:
                yield base
                yield from _private_bases(base, home, files, exported)


def _without_repeats(names: set[str]) -> set[str]:
    return {name for name in names if re.sub(r"\((\w+)\)$", r".\1", name) not in names - {name}}


def _statements(body: list[ast.stmt]) -> list[ast.stmt]:
    """All statements, including those in conditions, as some declarations are only for type checkers."""
    found: list[ast.stmt] = []
    for item in body:
        found += _statements([*item.body, *item.orelse]) if isinstance(item, ast.If) else [item]
    return found


def _members(name: str, node: ast.ClassDef) -> set[str]:
    found: set[str] = set()
    for item in _statements(node.body):
        if isinstance(item, ast.AnnAssign):
            found.add(ast.unparse(item.target))
        elif isinstance(item, ast.Assign):
            member = ast.unparse(item.targets[0])
            found |= {member} | {f"{member}({parameter})" for parameter in _bound_parameters(item.value)}
        elif isinstance(item, (ast.FunctionDef, ast.AsyncFunctionDef)):
            found |= _attributes(item)
            if item.name == "__init__":
                found |= {f"({parameter})" for parameter in _parameters(item)}
            else:
                found |= {item.name} | {f"{item.name}({parameter})" for parameter in _parameters(item)}
    public = {member for member in found if not member.startswith("_")}
    return {name + member if member.startswith("(") else f"{name}.{member}" for member in public}


def _bound_parameters(value: ast.expr) -> list[str]:
    """Those of a function in `_client/methods` or `_engines/dask/methods.py` that a class has as a method."""
    module, _, name = ast.unparse(value).lstrip("_").partition(".")
    path = PYTHON / ("_engines/dask" if module == "methods" else "_client/methods") / f"{module}.py"
    body = ast.parse(path.read_text()).body if module.isidentifier() and path.exists() else []
    functions = (node for node in body if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)))
    return [parameter for node in functions if node.name == name for parameter in _parameters(node)]


def _attributes(method: ast.FunctionDef | ast.AsyncFunctionDef) -> set[str]:
    """The attributes that are declared with a type."""
    return {
        item.target.attr
        for item in ast.walk(method)
        if isinstance(item, ast.AnnAssign) and isinstance(item.target, ast.Attribute)
    }


def _parameters(node: ast.FunctionDef | ast.AsyncFunctionDef) -> list[str]:
    positional = [*node.args.posonlyargs, *node.args.args]
    optional = positional[len(positional) - len(node.args.defaults) :]
    return [argument.arg for argument in [*optional, *node.args.kwonlyargs] if argument.arg != "_"]


_TYPE = re.compile(r"public (?:final )?(?:struct|class|enum|protocol) (\w+)")
_EXTENSION = re.compile(r"(?:public )?extension ([\w.]+)")
_MEMBER = re.compile(
    r"(?:nonisolated\(nonsending\) )?(?:@\w+ )?public (?:static |convenience |mutating |internal\(set\) )*"
    r"(?:(?:func|var|let|typealias) (\w+)|(init|subscript))"
)
_CASE = re.compile(r"(?:indirect )?case (\w.*)")
#: Members that protocols of the standard library require.
_CONFORMANCES = re.compile(
    r"\.(description|errorDescription|encode|makeAsyncIterator|next|Element|Failure|Iterator)\b"
    r"|\(from\)|\(integerLiteral\)|\(isolation\)"
)


def swift_names() -> set[str]:
    """The public declarations of the module, without those that protocols of the standard library require."""
    declared = {*swift_declarations(SWIFT), *swift_declarations(SWIFT.with_name("IsthmusRedis"))}
    return _without_repeats({name for name in declared if not _CONFORMANCES.search(name)})


def swift_declarations(folder: Path) -> set[str]:
    """All public declarations of the module in this folder."""
    return {name for path in folder.rglob("*.swift") for name in _declared(path.read_text())}


def _declared(text: str) -> set[str]:
    lines = text.splitlines()
    names: set[str] = set()
    for number, outer, name in declaring_lines(lines):
        if name:
            names.add(outer + name)
        if not name or "func " in lines[number]:
            names |= {f"{(outer + name).rstrip('.')}({label})" for label in _labels(lines, number)}
    return {name for name in names if "-" not in name}


def declaring_lines(lines: list[str], members: re.Pattern[str] = _MEMBER) -> Iterator[tuple[int, str, str]]:
    """The line number, enclosing types (as `Outer.Inner.`) and name of each public declaration.

    A member's name is the first group of `members`, or empty. An enclosing type that is not public is `-`.
    Declarations are found by their indentation, which the formatter keeps consistent.
    """
    # The enclosing types of a line: indentation, name, and whether it is a public enum.
    around: list[tuple[int, str, bool]] = []
    for number, line in enumerate(lines):
        code = line.strip()
        depth = len(line) - len(line.lstrip())
        if not code or code.startswith("//"):
            continue
        while around and depth <= around[-1][0]:
            around.pop()
        outer = f"{around[-1][1]}." if around else ""
        kind = _TYPE.search(code)
        extended = _EXTENSION.match(code)
        member = members.search(code)
        if kind:
            yield number, outer, kind[1]
            around.append((depth, outer + kind[1], " enum " in f" {code}"))
        elif extended:
            around.append((depth, extended[1], False))
        elif member:
            yield number, outer, member[1] or ""
        elif around and around[-1][2] and depth == around[-1][0] + 4 and (case := _CASE.match(code)):
            for name in re.findall(r"(\w+)(?:\([^)]*\))?", case[1].split("=")[0]):
                yield number, outer, name
        elif re.match(r"(private |fileprivate )?(final )?(struct|enum|class) ", code) and code.endswith("{"):
            around.append((depth, outer + "-", False))


def _labels(lines: list[str], start: int) -> list[str]:
    """Labels of the parameters of the function whose declaration starts in this line."""
    text = " ".join(line.strip() for line in lines[start : start + 12])
    begin = re.search(r"(?:\w|>|subscript|init)\(", text[text.index("public") :])
    assert begin is not None, text
    position = text.index("public") + begin.end()
    depth, inside, parts = 1, "", []
    while depth:
        character = text[position]
        closes = character in ")]}" or (character == ">" and text[position - 1] != "-")
        depth += (character in "([<{") - closes
        if depth == 1 and character == ",":
            parts.append(inside)
            inside = ""
        elif depth:
            inside += character
        position += 1
    parts.append(inside)
    found = []
    for part in filter(None, map(str.strip, parts)):
        label = part.split(":")[0].split()[0]
        if label != "_":
            found.append(label)
    return found
