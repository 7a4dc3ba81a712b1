"""The Python names that programs use, and those that stored pickles contain.

An entry is `module:name`, `module:name(parameters)`, or `module:class < module:base`.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import pkgutil
import re
import textwrap
from collections.abc import Iterator
from inspect import Parameter
from typing import Any

from pickled_names import NAMED_BY_TEXT, PICKLED

LIBRARIES = dict.fromkeys(
    [
        f"isthmus.{name}"
        for name in ("celery", "graph", "hooks", "metrics", "ml", "otel", "swift_bindings", "viz")
    ],
    "",
)

#: What is public beside the `__all__` of these modules: options, and what a backend of a user builds on.
PUBLIC = {
    "isthmus": "__version__",
    **LIBRARIES,
    "isthmus.options": "Options",
    "isthmus_bridge.backends.base": "VALUE EXCEPTION CANCELLED LOST TIMED_OUT REFUSED",
    "isthmus_bridge.backends.celery_task": "",
    "isthmus_bridge.backends.futures": "FuturesBackend",
    "isthmus_bridge.backends.grouping": "Group GroupingBackend",
    "isthmus_bridge.backends.loading": "Address",
    "isthmus_bridge.backends.remote": "",
}

PROTOCOLS = re.compile(r"__(a?enter|a?exit|a?iter|a?next|await|call|get|getitem|len)__")
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
NAMED = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def public_entries(modules: dict[str, str] = PUBLIC) -> Iterator[str]:
    for module in modules:
        yield f"{module}:"
    exported = dict(_public(modules))
    for name, value in exported.items():
        yield name + _parameters(value)
        if inspect.isclass(value) and _is_ours(value):
            for member in _own_members(value):
                yield f"{name}.{member}{_parameters(getattr(value, member, None))}"
            for base in value.__mro__[1:-1]:
                if not _is_ours(base) and base.__module__ not in {"typing", "abc"}:
                    yield f"{name} < {base.__module__}:{base.__name__}"
                yield from (f"{name} < {other}" for other, kind in exported.items() if kind is base)


def pickled_entries() -> Iterator[str]:
    for module, names in [*PICKLED.items(), *NAMED_BY_TEXT.items()]:
        for name in names.split() or [""]:
            yield f"{module}:{name}{_parameters(_resolved(f'{module}:{name}'))}"
    values = [value for _, value in _public({"isthmus": "", **LIBRARIES})]
    for package in ("isthmus", "isthmus_bridge"):
        for found in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
            try:
                members = vars(importlib.import_module(found.name)).values()
            except ModuleNotFoundError as error:
                # Some modules run only inside an executor.
                if error.name != "_isthmus":
                    raise
                continue
            values += [each for each in members if inspect.isclass(each) and issubclass(each, BaseException)]
    yield from (f"{value.__module__}:{value.__qualname__}" for value in values if _is_ours(value))


def problem(entry: str) -> str | None:
    """Why a program that relies on the entry fails with the installed package, or None."""
    name, _, base = entry.partition(" < ")
    name, bracket, parameters = name.partition("(")
    try:
        value = _resolved(name)
        if base and not issubclass(value, _resolved(base)):
            return "it no longer has this base class"
    except (ImportError, AttributeError) as error:
        return str(error)
    if not bracket:
        return None
    if not callable(value):
        return "it cannot be called"
    return incompatibility(parsed(parameters[:-1]), _signature(value))


def parsed(parameters: str) -> inspect.Signature:
    return inspect.signature(eval(f"lambda {parameters}: None"))


def incompatibility(before: inspect.Signature, now: inspect.Signature) -> str | None:
    """A call that the first signature accepts, and the second refuses or understands differently."""
    kinds = {each.kind for each in now.parameters.values()}
    positional = [each.name for each in now.parameters.values() if each.kind in POSITIONAL]
    named = {each.name for each in now.parameters.values() if each.kind in NAMED}
    given = set()
    for place, old in enumerate(before.parameters.values()):
        name = old.name
        if old.kind in VARIADIC:
            if old.kind not in kinds:
                return f"`{old}` is gone"
            continue
        if old.kind in NAMED and name not in named:
            return f"the argument `{name}` is gone"
        if old.kind is Parameter.POSITIONAL_OR_KEYWORD and positional[place : place + 1] != [name]:
            return f"the argument `{name}` has moved"
        if old.kind is Parameter.POSITIONAL_ONLY:
            if place < len(positional):
                name = positional[place]
            elif Parameter.VAR_POSITIONAL not in kinds:
                return f"the argument `{name}` is gone"
        if old.default is Parameter.empty:
            given.add(name)
    for new in now.parameters.values():
        if new.kind not in VARIADIC and new.default is Parameter.empty and new.name not in given:
            return f"the argument `{new.name}` has become necessary"
    return None


def _public(modules: dict[str, str]) -> Iterator[tuple[str, Any]]:
    for name, more in modules.items():
        module = importlib.import_module(name)
        for member in [*getattr(module, "__all__", ()), *more.split()]:
            yield f"{name}:{member}", getattr(module, member)


def _is_ours(value: Any) -> bool:
    is_named = inspect.isclass(value) or inspect.isfunction(value)
    return is_named and value.__module__.partition(".")[0] in {"isthmus", "isthmus_bridge"}


def _own_members(kind: type) -> set[str]:
    """The public attributes of a class and its instances, except those of the standard library's bases."""
    names: set[str] = set()
    for each in filter(_is_ours, kind.__mro__):
        names |= {*vars(each), *inspect.get_annotations(each)}
        # It sets no attributes, and its source is not in the module that it names.
        if each.__name__ == "IsthmusError":
            continue
        names |= {
            node.attr
            for node in ast.walk(ast.parse(textwrap.dedent(inspect.getsource(each))))
            if isinstance(node, ast.Attribute)
            and isinstance(node.ctx, ast.Store)
            and ast.unparse(node.value) == "self"
        }
    return {name for name in names if not name.startswith("_") or PROTOCOLS.fullmatch(name)}


def _resolved(name: str) -> Any:
    module, _, path = name.partition(":")
    value = importlib.import_module(module)
    for part in filter(None, path.split(".")):
        if inspect.isclass(value) and not hasattr(value, part) and part in _own_members(value):
            return None
        value = getattr(value, part)
    return value


def _constructor(kind: type) -> Any:
    return kind.__init__ if inspect.isfunction(kind.__init__) else kind.__new__


def _signature(value: Any) -> inspect.Signature:
    if not inspect.isclass(value):
        return inspect.signature(value)
    return inspect.Signature(list(inspect.signature(_constructor(value)).parameters.values())[1:])


def _parameters(value: Any) -> str:
    """The parameters without annotations and with `...` for defaults, if the package defines them."""
    function = _constructor(value) if inspect.isclass(value) else getattr(value, "__func__", value)
    if not inspect.isfunction(function) or not (_is_ours(function) or hasattr(value, "_fields")):
        return ""
    plain = [
        Parameter(each.name, each.kind, default=each.default if each.default is Parameter.empty else ...)
        for each in _signature(value).parameters.values()
    ]
    return str(inspect.Signature(plain)).replace("=Ellipsis", "=...")
