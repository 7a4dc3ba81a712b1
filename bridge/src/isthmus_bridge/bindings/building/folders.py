"""Writes one Swift file for the modules of a folder, and reports problems as a compiler does."""

from __future__ import annotations

import ast
import enum
import importlib
import inspect
import json
import pkgutil
import re
import shutil
import sys
import traceback
from collections import abc
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from isthmus_bridge.bindings import output
from isthmus_bridge.bindings.building import declarations, enums, libraries, stand_ins
from isthmus_bridge.bindings.to_swift import mappings, modules, spelling
from isthmus_bridge.bindings.to_swift.reading import packages, sources
from isthmus_bridge.bindings.to_swift.writing import files
from isthmus_bridge.bindings.to_swift.writing.work import Problem, Work
from isthmus_bridge.values.hints import built_enums, records, signatures
from isthmus_bridge.values.hints.forms import ANY, FIXED, NONE, UNION, UNKNOWN, Hint

#: The decorators of these libraries, such as `torch.no_grad`, use `functools.wraps`.
_KEEPING_HINTS: Final = ("torch", "isthmus")


class _Refusal(Exception):
    """Has a place and a text."""


def build(folder: Path, file: Path, copy: Path | None = None) -> int:
    """Returns the exit status. The file is not touched if its text stays, so that no Swift is compiled."""
    try:
        contents = list(_contents(folder))
        for path in contents:
            if path.suffix == ".py":
                _check_syntax(path)
        text, problems, work = _generate(folder)
        if any(one.is_error and isinstance(one.holder, type) and _lacking(one.holder) for one in problems):
            libraries.install_and_restart(folder, file.parent)
        for line in dict.fromkeys(_diagnostic(one, folder) for one in problems):
            print(line, file=sys.stderr)
        if any(one.is_error for one in problems):
            return 1
        output.write(file, text)
        if copy is not None:
            _copy(contents, folder, copy)
            if numbers := _numbers(work.values):
                file = copy / Path(work.folder).relative_to("python") / built_enums.FILE
                file.write_text(json.dumps(numbers), encoding="utf-8")
    except _Refusal as refusal:
        print(f"{refusal.args[0]}: error: {refusal.args[1]}", file=sys.stderr)
        return 1
    except (OSError, ValueError) as error:
        print(f"{folder}: error: {error}", file=sys.stderr)
        return 1
    return 0


def _contents(folder: Path) -> Iterator[Path]:
    """The same files as the plugin names as inputs."""
    for path in sorted(folder.iterdir()):
        if path.is_file():
            yield path
        elif path.is_dir() and path.name[0] != "." and path.name != "__pycache__":
            yield from () if (path / "pyvenv.cfg").exists() else _contents(path)


def _copy(contents: list[Path], folder: Path, copy: Path) -> None:
    shutil.rmtree(copy, ignore_errors=True)
    for path in contents:
        target = copy / path.relative_to(folder)
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, target)


def _check_syntax(path: Path) -> None:
    try:
        compile(path.read_bytes(), str(path), "exec", dont_inherit=True)
    except (SyntaxError, ValueError) as error:
        line, column = getattr(error, "lineno", None) or 1, getattr(error, "offset", None) or 1
        text = "".join(traceback.format_exception_only(error)).rstrip().splitlines()
        raise _Refusal(f"{path}:{line}:{column}", "\n".join([text[-1], *text[1:-1]])) from None


def _is_bound(name: str) -> bool:
    return name[0] != "_" and not packages.is_program(name)


def _imported(folder: Path, paths: list[str], prefix: str = "") -> list[ModuleType]:
    """The public modules in these folders. Their submodules are imported too."""
    found = []
    for name in sorted(one.name for one in pkgutil.iter_modules(paths)):
        if not _is_bound(name):
            continue
        if not name.isidentifier():
            problem = "Swift does not get this module, because its name is no identifier"
            print(f"{paths[0]}/{name}.py:1:1: warning: {problem}", file=sys.stderr)
            continue
        try:
            module = importlib.import_module(prefix + name)
        except (Exception, SystemExit) as error:
            own = [
                one
                for one in traceback.extract_tb(error.__traceback__)
                if one.filename.startswith(f"{folder}/")
            ]
            place = f"{own[-1].filename}:{own[-1].lineno}:1" if own else f"{paths[0]}/{name}"
            raise _Refusal(place, "".join(traceback.format_exception_only(error)).rstrip()) from None
        if not Path(getattr(module, "__file__", None) or "/").is_relative_to(folder):
            raise _Refusal(f"{paths[0]}/{name}.py:1:1", f"Python has its own module {name}: rename this one")
        _imported(folder, list(getattr(module, "__path__", ())), f"{prefix}{name}.")
        found.append(module)
    return found


def _generate(folder: Path) -> tuple[str, list[Problem], Work]:
    # A project may keep its packages in `src`, and only its tests and scripts beside that.
    beside = [one.name for one in pkgutil.iter_modules([str(folder)])]
    is_inside = (folder / "pyproject.toml").is_file() and (folder / "src").is_dir()
    work = Work("python/src" if is_inside and not any(map(_is_bound, beside)) else "python")
    top = folder if work.folder == "python" else folder / "src"
    stand_ins.install(top)
    declarations.install(top)
    found = _imported(top, [str(top)])
    declarations.settle()
    texts: dict[str, str] = {}
    for module in found:
        space = packages.Namespace(module.__name__, module, [])
        for one in space.walk():
            _warn_of_made_functions(one.module)
            work.problems += _assumed_signatures(one)
        if space.is_empty:
            continue
        if (name := modules.type_name(module.__name__)) in texts:
            raise _Refusal(f"{module.__file__}:1:1", f"another module is also {name} in Swift: rename one")
        texts[name] = files.generate(module.__name__, module, name, work)[0]
    if not texts:
        raise _Refusal(
            folder,
            "no module has a public function or class. Modules named main, scripts, setup or tests, and "
            "those with a leading underscore, are left out",
        )
    lacking = [Problem(kind, text, is_error=True) for kind in work.classes if (text := _lacking(kind))]
    text = "\n".join(texts.values())
    if not lacking:
        _check_enums(text)
    return text, lacking or work.problems, work


def _numbers(hints: list[Hint]) -> dict[str, dict[str, Any]]:
    """The content of `built_enums.FILE`."""
    return {
        f"{hint.origin.__module__}:{hint.origin.__qualname__}": dict(mappings.choices(hint))
        for hint in hints
        if isinstance(hint.origin, enum.EnumMeta) and mappings.raw_type(hint) in {"Int", "Double"}
    }


def _check_enums(text: str) -> None:
    """Only those that the Swift file names can do harm."""
    for module in declarations.modules:
        for name, statement, variable in enums.unsure(module):
            if re.search(rf"\b({re.escape(name)}|{re.escape(spelling.upper(name))})\b", text):
                raise _Refusal(
                    f"{module.__file__}:{statement.lineno}:1",
                    f"the members of {name} depend on {variable}, which the workers may see with another "
                    "value than the build: write them into the source, as literals or a tuple of literals, "
                    "or use str or int in the hints",
                )


def _warn_of_made_functions(module: ModuleType) -> None:
    written = sources.source_of(module.__name__).body.bound
    for name, value in vars(module).items():
        is_public = name in module.__all__ if hasattr(module, "__all__") else name[0] != "_"
        if is_public and name in written and any(value is one for one in declarations.made_functions):
            print(
                f"{module.__file__}:{written[name][-1].lineno}:1: warning: Swift gets no typed function "
                f"{name}, because the build does not run {value.__name__}: write a def with hints that calls "
                "the result, or start the name with an underscore",
                file=sys.stderr,
            )


def _assumed_signatures(space: packages.Namespace) -> Iterator[Problem]:
    """A wrong call or result fails by itself. Hidden hints do not: an enum would arrive as its string."""
    functions = [getattr(space.module, name) for name in space.members]
    for kind in space.classes.values():
        names = ["__init__", "__call__", *(name for name in dir(kind) if name[0] != "_")]
        functions += [inspect.getattr_static(kind, name, None) for name in names]
    for member in functions:
        function = signatures.target(member)[0]
        decorator = stand_ins.decorated.get(function) if inspect.isfunction(function) else None
        if decorator is None or sources.top(decorator) in _KEEPING_HINTS:
            continue
        signature = signatures.Signature(function, None)
        if built := [one.name for one in signature.parameters if _is_built(signature.hint(one))]:
            yield Problem(
                function,
                f"the build cannot run the decorator {decorator} of {function.__name__}. Unless that uses "
                f"functools.wraps, {built[0]} arrives as a plain string, number, list or dict: install its "
                "package for the build, or call the decorated function from one without a decorator",
            )


def _is_built(hint: Hint | None) -> bool:
    """Whether an argument is of this type only if the worker finds the hint."""
    if hint is None or hint in (ANY, NONE) or hint.origin in (bool, int, float, str, bytes, UNKNOWN):
        return False
    if hint.origin in (list, dict, abc.Sequence, abc.Mapping, abc.Iterable, UNION):
        return any(map(_is_built, hint.args))
    is_array = mappings.simple(hint) == "NDArray"
    return not is_array and (isinstance(hint.origin, type) or hint.origin == FIXED)


def _lacking(kind: type) -> str:
    """Why a class would be a handle here, and a value where its library is installed; empty if it is not."""
    base = next((stand_ins.bases[one] for one in kind.__mro__ if one in stand_ins.bases), None)
    library = base or stand_ins.decorated.get(kind)
    texts = filter(None, map(sources.text_of, kind.__mro__[:-1]))
    nodes = {type(node) for text in texts for node in text.node.body}
    has_fields = ast.AnnAssign in nodes or (ast.Assign in nodes and ast.FunctionDef not in nodes)
    has_constructor = any("__init__" in vars(one) for one in kind.__mro__[:-1])
    is_unknown = (base and records.is_record(kind)) or (has_fields and not has_constructor)
    if library is None or not is_unknown:
        return ""
    return (
        f"the fields of {kind.__name__} depend on {library}, which {sys.executable} does not have: install "
        "its package there or in an active virtual environment, list it in the folder's pyproject.toml, or "
        "leave the class out with __all__"
    )


def _diagnostic(problem: Problem, folder: Path) -> str:
    line = f"{_place(problem.holder, folder)}: {'error' if problem.is_error else 'warning'}: {problem.text}"
    for name in re.findall(r"\b(\w+)\.\w", problem.text):
        if name != "isthmus" and isinstance(sys.modules.get(name), stand_ins.StandIn):
            remedy = "if that type is a record or an enum, install its package and save this file again"
            return f"{line}. {sys.executable} does not have {name}: {remedy}"
    return line


def _place(holder: Any, folder: Path) -> str:
    if isinstance(holder, ModuleType):
        return f"{holder.__file__}:1:1"
    value = holder if isinstance(holder, type) else signatures.target(holder)[0]
    if isinstance(value, type) and (text := sources.text_of(value)):
        return f"{getattr(text.body.source.module, '__file__', folder)}:{text.node.lineno}:1"
    if inspect.isfunction(value):
        return f"{value.__code__.co_filename}:{value.__code__.co_firstlineno}:1"
    return str(folder)
