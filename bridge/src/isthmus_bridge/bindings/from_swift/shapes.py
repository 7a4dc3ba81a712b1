"""Turns the shapes of a description into annotations, and its named types into classes."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

from isthmus_bridge.bindings.from_swift import spelling
from isthmus_bridge.bindings.from_swift.description import Node

#: The kinds that can be keys, and elements of sets.
_SCALARS: Final = {
    "bool": "builtins.bool",
    "integer": "builtins.int",
    "float": "builtins.float",
    "string": "builtins.str",
    "bytes": "builtins.bytes",
    "uuid": "uuid.UUID",
    "decimal": "decimal.Decimal",
    "instant": "datetime.datetime",
    "date": "datetime.date",
    "duration": "datetime.timedelta",
}
_LEAVES: Final = _SCALARS | {"actor": "isthmus.Actor", "dynamic": "typing.Any", "frame": "pandas.DataFrame"}
#: Only type checkers import these, so that the module works without them, and loads fast.
_LIBRARIES: Final = ("numpy.typing", "pandas")
RUNTIME: Final = "isthmus.swift_bindings"


class Shapes:
    """The types of one module, and what they need to import."""

    def __init__(self, types: list[Node], members: set[str]) -> None:
        """`members` are the names of methods and parameters, which would hide a global of that name."""
        self.types = types
        self.taken = members | {field["name"] for one in types for field in one.get("fields", ())}
        short = [re.sub(r"\w+\.", "", one["name"]) for one in types]
        counts = Counter(short)
        wanted = [
            name if counts[name] == 1 else one["name"].partition(".")[2]
            for name, one in zip(short, types, strict=True)
        ]
        self.names = spelling.identifiers(wanted, self.taken, "Type")
        self.taken.update(self.names)
        self.imported: dict[str, str] = {}
        #: The reason for each place that is `Any`.
        self.unknown: set[tuple[str, str]] = set()

    def use(self, path: str) -> str:
        """The name under which the module has `module.name`."""
        if path not in self.imported:
            self.imported[path] = spelling.claim(path.rpartition(".")[2], self.taken)
        return self.imported[path]

    def imports(self) -> list[str]:
        """The statements for all that was used."""
        lazy = sorted(path for path in self.imported if path.rpartition(".")[0] in _LIBRARIES)
        guarded = [f"if {self.use('typing.TYPE_CHECKING')}:"] if lazy else []
        anything = self.use("typing.Any") if lazy else ""
        modules: dict[str, list[str]] = {}
        for path, alias in sorted(self.imported.items()):
            module, _, name = path.rpartition(".")
            if module != "builtins" or alias != name:
                modules.setdefault(module, []).append(name if alias == name else f"{name} as {alias}")
        standard: list[str] = []
        ours: list[str] = []
        for module, names in modules.items():
            line = f"from {module} import {', '.join(names)}"
            if module in _LIBRARIES:
                guarded.append(f"    {line}  # type: ignore[import, unused-ignore]")
            else:
                (ours if module.startswith("isthmus") else standard).append(line)
        if lazy:
            # A dictionary, so that `NDArray[Any]` is `Any` when the hints are evaluated.
            standing = {"pandas.DataFrame": anything, "numpy.typing.NDArray": f"{{{anything}: {anything}}}"}
            guarded += ["else:", *(f"    {self.imported[path]} = {standing[path]}" for path in lazy)]
        return [line for group in (standard, ours, guarded) if group for line in ["", *group]]

    def annotation(self, shape: Node, place: str) -> str:
        """The type of a result or a field."""
        kind, content = shape["kind"], shape.get("of", [])
        if kind in _LEAVES:
            return self.use(_LEAVES[kind])
        if kind == "named":
            return self.names[int(shape["index"])]
        if kind == "ndarray":
            return f"{self.use('numpy.typing.NDArray')}[{self.use('typing.Any')}]"
        if kind == "unknown" or (kind == "dictionary" and not self._is_scalar(content[0])):
            self.unknown.add((place, shape.get("reason", "a dictionary whose keys are no scalars")))
            return self.use("typing.Any")
        inner = ", ".join(self.annotation(one, place) for one in content)
        if kind in ("nothing", "optional"):
            return "None" if inner in ("", "None") else f"{inner} | None"
        is_set = kind == "set" and self._is_scalar(content[0])
        container = "dict" if kind == "dictionary" else "set" if is_set else "list"
        return f"{self.use(f'builtins.{container}')}[{inner}]"

    def argument(self, shape: Node, place: str) -> str:
        """The type of a parameter, which takes futures too."""
        if shape["kind"] == "list":
            plain = f"{self.use('collections.abc.Sequence')}[{self.argument(shape['of'][0], place)}]"
        else:
            plain = self.annotation(shape, place)
        return f"{self.use(f'{RUNTIME}.Given')}[{plain}]"

    def _is_scalar(self, shape: Node) -> bool:
        kind = shape["kind"]
        return kind in _SCALARS or (kind == "named" and "cases" in self.types[shape["index"]])

    def classes(self) -> list[list[str]]:
        """The definitions of the named types."""
        found = []
        for name, one in sorted(zip(self.names, self.types, strict=True), key=lambda pair: pair[0]):
            about = spelling.docstring(f"Swift's `{one['name']}`.")
            if "cases" in one:
                found.append(self._enum(name, about, one))
            elif all(_is_attribute(field["name"]) for field in one["fields"]):
                found.append(self._dataclass(name, about, one["fields"]))
            else:
                found.append(self._typed_dict(name, about, one["fields"]))
        return found

    def _enum(self, name: str, about: list[str], enum: Node) -> list[str]:
        names = spelling.identifiers([spelling.constant(one["name"]) for one in enum["cases"]], (), "CASE")
        lines = []
        for member, case in zip(names, enum["cases"], strict=True):
            value = float(case["value"]) if enum["raw"] == "float" else case["value"]
            lines.append(f"{member} = {spelling.quoted(value) if isinstance(value, str) else value}")
        return [f"class {name}({self.use('enum.Enum')}):", *spelling.block(about, lines)]

    def _dataclass(self, name: str, about: list[str], fields: list[Node]) -> list[str]:
        lines = [
            f"{one['name']}: {self._field(name, one)}{' = None' if is_optional(one) else ''}"
            for one in fields
        ]
        if (position := keywords_begin(fields)) is not None:
            lines.insert(position, f"_: {self.use('dataclasses.KW_ONLY')}")
        return [f"@{self.use('dataclasses.dataclass')}", f"class {name}:", *spelling.block(about, lines)]

    def _typed_dict(self, name: str, about: list[str], fields: list[Node]) -> list[str]:
        """A dataclass is sent by the names of its fields, so it cannot stand for keys such as `from`."""
        lines, bases = [], []
        # Python 3.10 has no `NotRequired`.
        for part, is_total in (("Required", True), ("Optional", False)):
            if entries := [
                f"{spelling.quoted(one['name'])}: {spelling.quoted(self._field(name, one))}"
                for one in fields
                if is_optional(one) != is_total
            ]:
                bases.append(base := spelling.claim(f"_{name}{part}", self.taken))
                opening = f'{base} = {self.use("typing.TypedDict")}("{base}", {{'
                lines += spelling.listed(opening, entries, "})" if is_total else "}, total=False)")
        return [*lines, "", "", f"class {name}({', '.join(bases)}):", *spelling.block(about)]

    def _field(self, owner: str, field: Node) -> str:
        return self.annotation(field["type"], f"{owner}.{field['name']}")


def _is_attribute(name: str) -> bool:
    return spelling.is_name(name) and name not in ("_", "self", "mro")


def is_optional(member: Node) -> bool:
    """Whether a field or a parameter can be left out. Only those with a name can."""
    return "name" in member and member["type"]["kind"] == "optional"


def keywords_begin(members: list[Node]) -> int | None:
    """The position of the first required member after an optional one, which Python wants as a keyword."""
    optional = [is_optional(one) for one in members]
    return next((at for at in range(1, len(members)) if optional[at - 1] and not optional[at]), None)


def is_built(shape: Node) -> bool:
    """Whether values arrive as something else than their annotation says."""
    return shape["kind"] in ("named", "set") or any(map(is_built, shape.get("of", ())))
