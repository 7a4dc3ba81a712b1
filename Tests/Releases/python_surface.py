"""The Python names that programs use.

An entry is `module:name`, `module:name(parameters)`, or `module:class < module:base`.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import re
import textwrap
from collections.abc import Iterator
from inspect import Parameter
from typing import Any

LIBRARIES = dict.fromkeys(
    [
        f"isthmus.{name}"
        for name in ("celery", "graph", "hooks", "metrics", "ml", "otel", "swift_bindings", "viz")
    ],
    "",
)

#: What is public beside the `__all__` of these modules: options, and what a backend of a user builds on.
PUBLIC = {
    "isthmus": "__version__ sleep",
    **LIBRARIES,
    "isthmus.options": "Options",
    "isthmus_bridge.backends.base": "VALUE EXCEPTION CANCELLED LOST TIMED_OUT REFUSED",
    "isthmus_bridge.engines.celery.task": "",
    "isthmus_bridge.backends.futures": "FuturesBackend",
    "isthmus_bridge.backends.grouping": "Group GroupingBackend",
    "isthmus_bridge.backends.loading": "Address",
    "isthmus_bridge.backends.remote": "",
    "isthmus_pytest": "isthmus_client isthmus_settings isthmus_shared_client",
}

PROTOCOLS = re.compile(r"__(a?enter|a?exit|a?iter|a?next|await|call|get|getitem|len)__")


def public_entries(modules: dict[str, str] = PUBLIC) -> Iterator[str]:
    for module in modules:
        yield f"{module}:"
    values = dict(exported(modules))
    for name, value in values.items():
        yield name + parameters_of(value)
        if inspect.isclass(value) and is_ours(value):
            for member in _own_members(value):
                yield f"{name}.{member}{parameters_of(getattr(value, member, None))}"
            for base in value.__mro__[1:-1]:
                # Only Python 3.10 has a TimeoutError of `concurrent.futures` beside the built-in one.
                is_old = issubclass(value, TimeoutError) and base.__module__ == "concurrent.futures._base"
                if not is_ours(base) and base.__module__ not in {"typing", "abc"} and not is_old:
                    yield f"{name} < {base.__module__}:{base.__name__}"
                yield from (f"{name} < {other}" for other, kind in values.items() if kind is base)


def exported(modules: dict[str, str]) -> Iterator[tuple[str, Any]]:
    for name, more in modules.items():
        module = importlib.import_module(name)
        for member in [*getattr(module, "__all__", ()), *more.split()]:
            yield f"{name}:{member}", getattr(module, member)


def is_ours(value: Any) -> bool:
    is_named = inspect.isclass(value) or inspect.isfunction(value)
    return is_named and value.__module__.partition(".")[0] in {"isthmus", "isthmus_bridge"}


def _has_source(function: Any) -> bool:
    """The methods that a dataclass generates have none."""
    return inspect.unwrap(function).__code__.co_filename.endswith(".py")


def _own_members(kind: type) -> set[str]:
    """The public attributes of a class and its instances, except those of the standard library's bases."""
    names: set[str] = set()
    for each in filter(is_ours, kind.__mro__):
        names |= {*vars(each), *inspect.get_annotations(each)}
        # Some classes name a module that lacks their source, but their methods know their file.
        methods = [method for method in vars(each).values() if inspect.isfunction(method)]
        sources = [inspect.getsource(method) for method in methods if _has_source(method)]
        names |= {
            node.attr
            for source in sources
            for node in ast.walk(ast.parse(textwrap.dedent(source)))
            if isinstance(node, ast.Attribute)
            and isinstance(node.ctx, ast.Store)
            and ast.unparse(node.value) == "self"
        }
    return {name for name in names if not name.startswith("_") or PROTOCOLS.fullmatch(name)}


def resolved(name: str) -> Any:
    module, _, path = name.partition(":")
    value = importlib.import_module(module)
    for part in filter(None, path.split(".")):
        value = getattr(value, part)
    return value


def _constructor(kind: type) -> Any:
    return kind.__init__ if inspect.isfunction(kind.__init__) else kind.__new__


def signature_of(value: Any) -> inspect.Signature:
    if not inspect.isclass(value):
        return inspect.signature(value)
    return inspect.Signature(list(inspect.signature(_constructor(value)).parameters.values())[1:])


def parameters_of(value: Any) -> str:
    """The parameters without annotations and with `...` for defaults, if the package defines them."""
    function = _constructor(value) if inspect.isclass(value) else getattr(value, "__func__", value)
    if not inspect.isfunction(function) or not (is_ours(function) or hasattr(value, "_fields")):
        return ""
    plain = [
        Parameter(each.name, each.kind, default=each.default if each.default is Parameter.empty else ...)
        for each in signature_of(value).parameters.values()
    ]
    return str(inspect.Signature(plain)).replace("=Ellipsis", "=...")
