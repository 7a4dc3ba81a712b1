"""Writes the classes whose methods call Swift, and puts the module together."""

from __future__ import annotations

from typing import Final

from isthmus_bridge.bindings.from_swift.description import Node
from isthmus_bridge.bindings.from_swift.shapes import RUNTIME, Shapes, is_built, is_optional, keywords_begin
from isthmus_bridge.bindings.from_swift.spelling import (
    block,
    claim,
    docstring,
    identifiers,
    is_name,
    listed,
    quoted,
)

#: The members that each base class has already.
_RESERVED: Final = {
    "FunctionsBase": ("options", "actor_options", "map"),
    "ActorBase": ("options", "map", "handle", "close", "kill"),
}
_ABOUT: Final = "Typed calls of Swift functions. Written by `isthmus bindings --swift`; do not edit."


def module_text(description: Node) -> str:
    """The source of the module."""
    functions = description["functions"]
    shapes = Shapes(description["types"], {"Functions", "self", *_members(functions, "FunctionsBase")})
    writer = _Writer(shapes)
    writer.add_class(
        "Functions", "FunctionsBase", "The registry's functions: `Functions(client)`.", functions
    )
    classes = shapes.classes() + writer.classes
    unknown = "".join(f"\n- {place}: {reason}" for place, reason in sorted(shapes.unknown))
    about = _ABOUT + (f"\n\nThese are `Any`, because their form is not known:\n{unknown}" if unknown else "")
    head = [*docstring(about), "", "from __future__ import annotations", *shapes.imports()]
    return "\n\n\n".join("\n".join(lines) for lines in [head, *classes]) + "\n"


def _method_names(functions: list[Node], base: str) -> list[str]:
    return identifiers([one["name"] for one in functions], _RESERVED[base], "call")


def _parameter_names(function: Node) -> list[str]:
    names = [one.get("name", f"arg{number}") for number, one in enumerate(function["parameters"], 1)]
    return identifiers(names, ["self"], "arg")


def _members(functions: list[Node], base: str) -> set[str]:
    found = {*_RESERVED[base], *_method_names(functions, base)}
    for function in functions:
        found.update(_parameter_names(function))
        if "methods" in function:
            found |= _members(function["methods"], "ActorBase")
    return found


def _passed(function: Node) -> list[str]:
    """Named arguments are sent as keywords, which stay right if the Swift function reorders them."""
    passed = []
    for name, parameter in zip(_parameter_names(function), function["parameters"], strict=True):
        if (keyword := parameter.get("name")) is None:
            passed.append(name)
        elif is_name(keyword):
            passed.append(f"{keyword}={name}")
        else:
            passed.append(f"**{{{quoted(keyword)}: {name}}}")
    return passed


class _Writer:
    def __init__(self, shapes: Shapes) -> None:
        self.shapes = shapes
        self.classes: list[list[str]] = []

    def add_class(self, owner: str, base: str, about: str, functions: list[Node]) -> None:
        use = self.shapes.use
        named = list(zip(_method_names(functions, base), functions, strict=True))
        methods = [self.call(owner, name, one) for name, one in named]
        if mapped := [
            self.map(owner, name, one)
            for name, one in named
            if one["kind"] == "function" and one["parameters"]
        ]:
            maps = claim(f"{owner}Map", self.shapes.taken)
            purpose = docstring("Calls for each element of iterables, with the results in order.")
            self.classes.append([f"class {maps}({use(f'{RUNTIME}.MapBase')}):", *block(purpose, *mapped)])
            body = block([*purpose, f"return {maps}(self._start_map)"])
            methods.append([f"@{use('builtins.property')}", f"def map(self) -> {maps}:", *body])
        self.classes.append(
            [f"class {owner}({use(f'{RUNTIME}.{base}')}):", *block(docstring(about), *methods)]
        )

    def call(self, owner: str, name: str, function: Node) -> list[str]:
        if function["kind"] == "actor":
            result = claim(f"{name[0].upper()}{name[1:]}Actor", self.shapes.taken)
            about = function.get("documentation") or f"The Swift actor `{function['name']}`."
            self.add_class(result, "ActorBase", about, function["methods"])
            passed = [quoted(function["name"]), *_passed(function)]
            body = listed(f"return {result}(self._actor_of(", passed, "))")
        else:
            verb, kind = ("stream", "Stream") if function["kind"] == "stream" else ("call", "Future")
            result, leading = self.result(f"{owner}.{name}", function, f"isthmus.{kind}")
            body = listed(f"return self._{verb}_of(", leading + _passed(function), ")")
        return _method(name, function, self.arguments(f"{owner}.{name}", function), result, body)

    def map(self, owner: str, name: str, function: Node) -> list[str]:
        iterable, place = self.shapes.use("collections.abc.Iterable"), f"{owner}.{name}"
        types = [
            f"{iterable}[{one}]{' | None' if is_optional(parameter) else ''}"
            for one, parameter in zip(self.arguments(place, function), function["parameters"], strict=True)
        ]
        result, leading = self.result(place, function, "collections.abc.Iterator")
        body = listed("return self._map_of(", leading + _parameter_names(function), ")")
        return _method(name, function, types, result, body)

    def arguments(self, place: str, function: Node) -> list[str]:
        named = zip(_parameter_names(function), function["parameters"], strict=True)
        return [self.shapes.argument(one["type"], f"{place}, {name}") for name, one in named]

    def result(self, place: str, function: Node, container: str) -> tuple[str, list[str]]:
        """The annotation, and the name and the hint with which a call of the base class begins."""
        value = self.shapes.annotation(function["result"], f"{place}, the result")
        hint = value if is_built(function["result"]) else "None"
        return f"{self.shapes.use(container)}[{value}]", [quoted(function["name"]), hint]


def _method(name: str, function: Node, types: list[str], result: str, body: list[str]) -> list[str]:
    parameters = function["parameters"]
    declared = [
        f"{own}: {annotation}{' = None' if is_optional(parameter) else ''}"
        for own, annotation, parameter in zip(_parameter_names(function), types, parameters, strict=True)
    ]
    if parameters and "name" not in parameters[0]:
        declared.append("/")
    elif (position := keywords_begin(parameters)) is not None:
        declared.insert(position, "*")
    head = listed(f"def {name}(", ["self", *declared], f") -> {result}:")
    return [*head, *block(docstring(function.get("documentation")) + body)]
