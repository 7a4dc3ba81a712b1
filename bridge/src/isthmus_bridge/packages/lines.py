"""Reads a line of a requirements file as pip does, for clients and workers. What pip ignores is refused."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from typing import Final

from isthmus_bridge.packages import local
from isthmus_bridge.packages.plans import PackagesError

__all__ = ["FILES", "INDEXES", "REQUIREMENTS", "WITHOUT_EFFECT", "options_in"]

REQUIREMENTS: Final = frozenset({"", "--editable"})
FILES: Final = frozenset({"--constraint", "--requirement"})
INDEXES: Final = frozenset({"--extra-index-url", "--find-links", "--index-url"})
WITHOUT_EFFECT: Final = frozenset({"--pre", "--prefer-binary", "--trusted-host", "--use-feature"})
"""uv ignores these in a requirements file."""

_FLAGS: Final = frozenset({"--no-index", "--pre", "--prefer-binary", "--require-hashes"})
_KNOWN: Final = (
    FILES | INDEXES | WITHOUT_EFFECT | _FLAGS | {"--editable", "--group", "--no-binary", "--only-binary"}
)
_ALIASES: Final = {
    "-r": "--requirement", "-c": "--constraint", "-e": "--editable", "-f": "--find-links",
    "-i": "--index-url", "--pypi-url": "--index-url",
}  # fmt: skip
_OPTION: Final = re.compile(r"(--[a-z-]+|-[a-zA-Z])[\s=]*(.*)")
#: A quoted text, or the space before an option. A lone dash, as in `OneDrive - Shop`, begins none.
_BOUNDARY: Final = re.compile(r"""(?<=[\s=])(?:"[^"]*"|'[^']*')|(?<!\\)(\s+)(?=--[a-z]|-[a-zA-Z])""")


def options_in(line: str, exists: Callable[[str], bool]) -> list[tuple[str, str]]:
    """Each with its long name and its value. A requirement is the value of an empty name.

    A location that `exists` needs no quotes, as in uv. Raises `PackagesError`.
    """
    name, rest = _option(line)
    whole = rest.strip("\"'") if name else rest
    if name in FILES | INDEXES and exists(whole):
        return [(name, whole)]
    parts = list(map(_option, _BOUNDARY.sub(lambda one: "\n" if one[1] else one[0], line).split("\n")))
    if name in REQUIREMENTS and not whole.startswith("-"):
        others = [other for other, _ in parts[1:] if other in _KNOWN]
        if others and not exists(local.location_in(whole)):
            raise _refusal(line, f"{others[0]} has no effect after a requirement: give it a line of its own")
        return [(name, whole)]
    for name, _ in parts:
        if name not in _KNOWN:
            raise _refusal(line, f"{name or line} is no option of a requirements file: correct or remove it")
        if name in FILES | REQUIREMENTS and len(parts) > 1:
            raise _refusal(line, f"other options have no effect beside {name}: give it a line of its own")
    return [(name, _value(line, name, text, exists)) for name, text in parts]


def _option(text: str) -> tuple[str, str]:
    found = _OPTION.fullmatch(text)
    if found is None:
        return "", text
    # pip accepts the beginning of a name.
    names = [one for one in _KNOWN if one.startswith(found[1])]
    return names[0] if len(names) == 1 else _ALIASES.get(found[1], found[1]), found[2]


def _value(line: str, name: str, text: str, exists: Callable[[str], bool]) -> str:
    if name in _FLAGS:
        if text:
            raise _refusal(line, f"{name} takes no value: give {text!r} a line of its own")
        return ""
    if name in FILES | WITHOUT_EFFECT or (name in INDEXES and exists(text)):
        return text.strip("\"'")
    try:
        words = shlex.split(text)
    except ValueError:
        words = []
    if len(words) != 1:
        raise _refusal(line, f"{name} takes one value: repeat the option for each, and quote one with spaces")
    return words[0]


def _refusal(line: str, reason: str) -> PackagesError:
    words = f"in the line {line!r} of the requirements, {reason}"
    # The URL of an index may have a password.
    return PackagesError(re.sub(r"//[^/\s]*@", "//***@", words))
