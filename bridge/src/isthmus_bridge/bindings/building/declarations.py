"""Imports the declarations of a folder's modules, without the work that they do at their top level.

A build has neither the files, the variables nor the time to load a model. So a top-level call runs only if it
declares something, and gives a stand-in otherwise. Decorators and the bodies of classes run as they are.
"""

from __future__ import annotations

import ast
import builtins
import functools
import inspect
import re
import sys
import textwrap
from collections.abc import Callable
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, FileFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from isthmus_bridge.bindings.building.stand_ins import StandIn, decorated
from isthmus_bridge.bindings.to_swift import spelling
from isthmus_bridge.bindings.to_swift.reading import sources

_DECLARING_PACKAGES: Final = spelling.words(
    "annotated_types attr attrs collections dataclasses enum functools pydantic typing typing_extensions"
)
_DECLARING_BUILTINS: Final = (
    bool,
    bytes,
    dict,
    float,
    frozenset,
    getattr,
    hasattr,
    int,
    isinstance,
    len,
    list,
    max,
    min,
    set,
    sorted,
    str,
    tuple,
    type,
)
#: Where the changed code finds this module. It is a built-in name, so that no module has it as a member.
_HELPERS: Final = "_isthmus_declarations"

#: The modules of the folder that were imported.
modules: Final[list[ModuleType]] = []
#: The results of the calls that did not run, and that look as if they make a function.
made_functions: Final[list[StandIn]] = []


def permitted(function: Any, text: str) -> Any:
    """What to call in place of a function."""
    is_declaring = (
        any(function is one for one in _DECLARING_BUILTINS)
        or type(getattr(function, "__self__", None)) in (dict, list, set, str, tuple)
        or sources.top(getattr(function, "__module__", "")) in _DECLARING_PACKAGES
    )
    if is_declaring and not isinstance(function, functools.partial):
        return function

    def skip(*arguments: Any, **_: Any) -> StandIn:
        result = StandIn(f"{text}()")
        if _makes_function(function, arguments):
            made_functions.append(result)
        return result

    return skip


def _makes_function(function: Any, arguments: tuple[Any, ...]) -> bool:
    """Whether a call wraps a function or returns a closure. Most others make a model, a path or a logger."""
    if not isinstance(function, (StandIn, FunctionType)):
        return False
    if arguments and isinstance(arguments[0], FunctionType):
        return True
    try:
        node = ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]
    except (OSError, TypeError, SyntaxError):
        return False
    if not isinstance(node, ast.FunctionDef):
        return False
    inner = {one.name for part in node.body for one in ast.walk(part) if isinstance(one, sources.FUNCTIONS)}

    def is_function(value: ast.expr | None) -> bool:
        if isinstance(value, ast.Call):
            return ast.unparse(value.func).endswith("partial") or any(map(is_function, value.args[:1]))
        return isinstance(value, ast.Lambda) or (isinstance(value, ast.Name) and value.id in inner)

    is_hinted = node.returns is not None and re.match(r"['\w.]*Callable\b", ast.unparse(node.returns))
    returns = (one.value for one in ast.walk(node) if isinstance(one, ast.Return))
    return bool(is_hinted) or any(map(is_function, returns))


def attempt(expression: Callable[[], Any], text: str) -> Any:
    """Its value, or a stand-in."""
    try:
        return expression()
    except Exception:
        return StandIn(text)


def decorating(decorator: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """A decorator that leaves a declaration as it is where it would give a stand-in."""

    def decorate(declared: Any) -> Any:
        if not isinstance(result := decorator(declared), StandIn):
            return result
        if isinstance(declared, (type, FunctionType)):
            decorated[declared] = result.__name__
        return declared

    return decorate


def _helper(name: str, *arguments: ast.expr) -> ast.Call:
    return ast.Call(ast.Attribute(ast.Name(_HELPERS, ast.Load()), name, ast.Load()), list(arguments), [])


class _Calls(ast.NodeTransformer):
    def visit_Call(self, node: ast.Call) -> ast.Call:
        text = ast.Constant(ast.unparse(node.func))
        self.generic_visit(node)
        node.func = _helper("permitted", node.func, text)
        return node


def _attempted(node: ast.expr) -> ast.expr:
    text = ast.Constant(ast.unparse(node))
    no_arguments = ast.arguments([], [], None, [], [], None, [])
    return _helper("attempt", ast.Lambda(no_arguments, _Calls().visit(node)), text)


def _standing_in(*nodes: ast.AST) -> list[ast.stmt]:
    """Statements that define the variables which these would."""
    names = [
        one.id
        for node in nodes
        for one in ast.walk(node)
        if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)
    ]
    found: list[ast.stmt] = [
        ast.Assign([ast.Name(name, ast.Store())], _helper("StandIn", ast.Constant(name))) for name in names
    ]
    return found or [ast.Pass()]


def _tolerant(node: ast.stmt) -> ast.stmt:
    if isinstance(node, ast.AnnAssign):
        value = _helper("StandIn", ast.Constant(ast.unparse(node.target)))
        instead: list[ast.stmt] = [ast.AnnAssign(node.target, node.annotation, value, node.simple)]
    else:
        instead = _standing_in(*getattr(node, "targets", ()))
    handler = ast.ExceptHandler(ast.Name("Exception", ast.Load()), None, instead)
    return ast.copy_location(ast.Try([node], [handler], [], []), node)


def _declaring(statements: list[ast.stmt], *, is_in_class: bool = False) -> list[ast.stmt]:
    return [new for one in statements for new in _changed(one, is_in_class=is_in_class)]


def _change_definition(
    node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef, *, is_in_class: bool
) -> None:
    node.decorator_list = [ast.copy_location(_helper("decorating", one), one) for one in node.decorator_list]
    if isinstance(node, ast.ClassDef):
        node.body = _declaring(node.body, is_in_class=True)
        return
    # The lambda of an attempt would not see the names of a class.
    change = _Calls().visit if is_in_class else _attempted
    node.args.defaults = list(map(change, node.args.defaults))
    node.args.kw_defaults = [one and change(one) for one in node.args.kw_defaults]


def _changed(node: ast.stmt, *, is_in_class: bool) -> list[ast.stmt]:
    match node:
        case ast.ClassDef() | ast.FunctionDef() | ast.AsyncFunctionDef():
            _change_definition(node, is_in_class=is_in_class)
        case ast.Expr(ast.Constant()) | ast.AnnAssign(value=None):
            pass
        case ast.Assign() | ast.AnnAssign() | ast.AugAssign() | ast.Expr() | ast.Delete():
            return [_tolerant(node if is_in_class else _Calls().visit(node))]
        case _ if is_in_class:
            pass
        case ast.If():
            node.test = _attempted(node.test)
            node.body = _declaring(node.body)
            node.orelse = _declaring(node.orelse)
        case ast.Try():
            node.body = _declaring(node.body)
            for handler in node.handlers:
                handler.body = _declaring(handler.body)
            node.orelse = _declaring(node.orelse)
            node.finalbody = _declaring(node.finalbody)
        case ast.With():
            return _standing_in(*node.items) + _declaring(node.body)
        case ast.For() | ast.While() | ast.Match() | ast.Raise() | ast.Assert():
            return _standing_in(node)
    return [node]


class _Loader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType:
        tree = ast.parse(self.get_data(self.get_filename(fullname)), self.path)
        tree.body = _declaring(tree.body)
        return compile(ast.fix_missing_locations(tree), self.path, "exec", dont_inherit=True)

    def exec_module(self, module: ModuleType) -> None:
        modules.append(module)
        super().exec_module(module)


def install(folder: Path) -> None:
    """From now on, the modules in the folder are imported in this way."""

    def finder(path: str) -> FileFinder:
        if not Path(path).is_relative_to(folder):
            raise ImportError(path)
        return FileFinder(path, (ExtensionFileLoader, EXTENSION_SUFFIXES), (_Loader, [".py"]))

    setattr(builtins, _HELPERS, sys.modules[__name__])
    sys.path_hooks.insert(0, finder)
    sys.path_importer_cache.clear()
    sys.path.insert(0, str(folder))


def settle() -> None:
    """Stand-ins are callable, so the generator would take the variables that hold one for functions."""
    for module in modules:
        written = sources.source_of(module.__name__).body.bound
        for name, value in list(vars(module).items()):
            if isinstance(value, StandIn) and isinstance(written.get(name, [None])[0], ast.AnnAssign):
                setattr(module, name, object())
            elif isinstance(value, type) and value.__module__ == module.__name__:
                for field in [field for field, one in vars(value).items() if isinstance(one, StandIn)]:
                    setattr(value, field, object())
