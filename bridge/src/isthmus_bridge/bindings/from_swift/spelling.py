"""Names, strings and lists as Python source."""

from __future__ import annotations

import keyword
import re
import unicodedata
from collections.abc import Iterable
from typing import Final

#: Longer lists get a line for each element.
COLUMNS: Final = 100


def is_name(text: str) -> bool:
    """Whether the text stays as it is as a name inside a class."""
    is_stable = unicodedata.normalize("NFKC", text) == text and not text.startswith("__")
    return text.isidentifier() and is_stable and not keyword.iskeyword(text)


def identifiers(texts: list[str], reserved: Iterable[str], prefix: str) -> list[str]:
    """A different public name for each text. Texts that need no change have the first choice."""
    taken, found = set(reserved), {}
    wanted = [_cleaned(text, prefix) for text in texts]
    for index in sorted(range(len(texts)), key=lambda at: wanted[at] != texts[at] or texts[at] in taken):
        found[index] = claim(wanted[index], taken)
    return [found[index] for index in range(len(texts))]


def claim(name: str, taken: set[str]) -> str:
    """Append underscores until the name is free, and take it."""
    while name in taken:
        name += "_"
    taken.add(name)
    return name


def _cleaned(text: str, prefix: str) -> str:
    letters = (one if f"a{one}".isidentifier() else " " for one in unicodedata.normalize("NFKC", text))
    name = "_".join("".join(letters).split()).lstrip("_")
    return f"{name}_" if keyword.iskeyword(name) else name if name.isidentifier() else f"{prefix}_{name}"


def constant(name: str) -> str:
    """`extraLarge` as `EXTRA_LARGE`."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).upper()


def _escaped(text: str) -> str:
    return "".join(one if one.isprintable() and one != "\\" else ascii(one)[1:-1] for one in text)


def quoted(text: str) -> str:
    """A string literal."""
    return '"' + _escaped(text).replace('"', '\\"') + '"'


def docstring(text: str | None) -> list[str]:
    """The lines of a docstring; none without a text."""
    if not text:
        return []
    lines = [re.sub(r'"(?="|$)', r'\\"', _escaped(line)) for line in text.split("\n")]
    # mypy takes such a line for its settings even inside a string.
    first, *rest = (line.replace("# mypy:", "\\x23 mypy:") for line in lines)
    return [f'"""{first}', *rest, '"""'] if rest else [f'"""{first}"""']


def listed(opening: str, elements: list[str], closing: str) -> list[str]:
    """Elements between brackets, on one line if they fit."""
    line = f"{opening}{', '.join(elements)}{closing}"
    return [line] if len(line) <= COLUMNS else [opening, *(f"    {one}," for one in elements), closing]


def block(*paragraphs: list[str]) -> list[str]:
    """Indented paragraphs, with an empty line between them."""
    lines = [line for paragraph in paragraphs if paragraph for line in ["", *paragraph]]
    return [line and f"    {line}" for line in lines[1:]]
