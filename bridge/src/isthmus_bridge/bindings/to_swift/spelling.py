"""Names, literals and comments that are valid Swift, whatever they are made from."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable
from typing import Any, Final

COLUMNS: Final = 96
"""Longer lists get a line for each element. Indentation comes on top."""


def words(text: str) -> frozenset[str]:
    """A set of names, written as one text."""
    return frozenset(text.split())


#: These work in backticks.
KEYWORDS: Final = words("""
    any as associatedtype async await borrow borrowing break case catch class consume consuming continue copy
    default defer discard do each else enum extension fallthrough false fileprivate for func guard if import
    in internal is isolated nil nonisolated open operator precedencegroup private protocol public repeat
    rethrows return sending some static struct switch throw throws true try typealias unsafe where while yield
""")
#: These have a meaning even in backticks, or need them at each call.
UNUSABLE: Final = words("init deinit self super subscript inout let var")
#: Types that Swift reserves, or that generated code refers to.
TYPES: Final = words("""
    Any AnyObject Protocol Self Type Swift Foundation Isthmus Array ArrayLiteralElement AllCases
    AsyncThrowingStream Bool CaseIterable Codable CodingKeys Data Date Decimal Decodable Decoder Dictionary
    Double Duration Encodable Encoder Float Hashable Hasher Int Int8 Int16 Int32 Int64 Optional OptionSet
    RawValue Sendable Set String UInt8 UInt16 UInt32 UInt64 UUID Void ActorOptions CalendarDate DataFrame
    DynamicValue NDArray NoValue Omittable PythonBinding PythonInterpreter PythonObject RemoteActor
    RemoteStream TaskOptions
""")


def _parts(text: str) -> list[str]:
    kept = "".join(one if f"a{one}".isidentifier() and one.isprintable() else "_" for one in text)
    return [part for part in kept.split("_") if part]


def _identifier(text: str, fallback: str) -> str:
    return text if text.isidentifier() else f"_{text}" if text else fallback


def upper(text: str) -> str:
    """The name of a type."""
    return _identifier("".join(part[0].upper() + part[1:] for part in _parts(text)), "Unnamed")


def lower(text: str) -> str:
    """The name of a member: `unit_price`, `UNIT_PRICE` and `UnitPrice` are all `unitPrice`."""
    first, *rest = _parts(text.lower() if text.isupper() else text) or [""]
    first = re.sub(r"^[A-Z]+(?![a-z])|^.", lambda found: found[0].lower(), first)
    return _identifier(first + "".join(part[0].upper() + part[1:] for part in rest), "unnamed")


class Names:
    """Gives out the names of one Swift scope, each once."""

    def __init__(self, reserved: Iterable[str] = ()) -> None:
        self.taken = {*UNUSABLE, *reserved}

    def claim(self, *wishes: str) -> str:
        """The first wish that is free, or else the last one with underscores after it."""
        name = next((wish for wish in wishes if wish not in self.taken), wishes[-1])
        while name in self.taken:
            name += "_"
        self.taken.add(name)
        return f"`{name}`" if name in KEYWORDS else name

    def members(self, names: Iterable[str]) -> dict[str, str]:
        """Swift's names for Python's. A name that needs no change keeps it, whatever the order."""
        return {
            name: self.claim(lower(name))
            for name in sorted(names, key=lambda one: (lower(one) != one, len(one), one))
        }


def is_text(value: Any) -> bool:
    """Whether a Swift string can hold this. It cannot hold half of a surrogate pair."""
    return type(value) is str and re.search("[\ud800-\udfff]", value) is None


def printable(text: str) -> str:
    """One line without control characters and marks of direction."""
    return "".join(one if one.isprintable() else f"\\u{{{ord(one):x}}}" for one in text)


def literal(value: Any) -> str | None:
    """Swift for a text, a number or a truth value; None if there is no literal of exactly this value."""
    if is_text(value):
        escaped = value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\t", "\\t")
        return f'"{printable(escaped)}"'
    if type(value) is bool:
        return str(value).lower()
    if type(value) is int and -(2**63) <= value < 2**63:
        return str(value)
    if type(value) is float and (value == 0 or 1e-307 < abs(value) < float("inf")):
        # Swift may round a decimal literal twice, through a wider type. That is harmless for short ones.
        return (
            repr(value)
            if float(f"{value:.6g}") == value and (value == 0 or 1e-15 < abs(value) < 1e15)
            else value.hex()
        )
    return None


def quoted(name: str) -> str:
    """A Python name as a string literal."""
    return literal(name.encode(errors="replace").decode()) or ""


def comment(*paragraphs: str) -> list[str]:
    """A documentation comment."""
    text = "\n\n".join(filter(None, paragraphs))
    return [f"/// {printable(line)}".rstrip() for line in text.splitlines()]


def docstring(value: Any) -> str:
    """What the author wrote. The texts that Python makes up differ between versions, and between runs."""
    text = vars(value).get("__doc__") if isinstance(value, type) else getattr(value, "__doc__", None)
    if not isinstance(text, str) or text == "An enumeration." or text.startswith("Method generated by attrs"):
        return ""
    if isinstance(value, type) and re.fullmatch(rf"{re.escape(value.__name__)}(\(.*\))?", text, re.DOTALL):
        return ""
    return inspect.cleandoc(text).strip()


def indented(lines: Iterable[str]) -> list[str]:
    """One level deeper."""
    return [line and f"    {line}" for line in lines]


def listed(before: str, elements: list[str], after: str) -> list[str]:
    """A list with commas, in one line if it fits."""
    line = before + ", ".join(elements) + after
    if len(line) <= COLUMNS or not elements:
        return [line]
    return [before, *indented([*(f"{one}," for one in elements[:-1]), elements[-1]]), after]


def block(head: str | list[str], *parts: list[str]) -> list[str]:
    """A declaration whose parts have empty lines between them."""
    *first, last = [head] if isinstance(head, str) else head
    body = [line for part in parts if part for line in ("", *part)][1:]
    return [*first, f"{last} {{", *indented(body), "}"] if body else [*first, f"{last} {{}}"]
