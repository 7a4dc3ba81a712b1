"""Generates docs/api/swift.md from the public declarations and their doc comments. It needs no Swift build.

Run it as `python dev/swift_reference.py`. It rewrites the text between `<!-- Swift module: NAME -->` and
`<!-- end -->`.
"""

from __future__ import annotations

import re
import sys
import textwrap
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent / "parity"))

import public_names

PAGE = Path(__file__).resolve().parents[1] / "docs" / "api" / "swift.md"
MODULE = re.compile(r"(?s)(<!-- Swift module: (\w+) -->).*?<!-- end -->")
TYPE = re.compile(r"\bpublic (?:final )?(struct|class|enum|protocol) ")
#: Unlike the table of parity, the reference also lists operators and names in backticks.
MEMBER = re.compile(r"\bpublic (?:[\w()]+ )*?(?:(?:func|var|let|typealias) `?|(?=init\b|subscript\b))(\w+)?")
STRING_OR_COMMENT = re.compile(r'"(?:\\.|[^"\\\n])*"|//.*')
EXAMPLE = re.compile(r"(?m)(?<=\n\n)(?: {4}.*\n+)+")
FENCE = re.compile(r"(?s)(```.*?```)")
#: The heading of the declarations that belong to no type.
GLOBAL = "Functions and type aliases"


def filled(page: str) -> str:
    return MODULE.sub(lambda found: f"{found[1]}\n\n{reference(_sources(found[2]))}\n\n<!-- end -->", page)


def _sources(module: str) -> list[str]:
    folder = public_names.SWIFT.with_name(module)
    paths = sorted(folder.rglob("*.swift"))
    if not paths:
        raise ValueError(f"{folder} has no Swift files. Name a folder of Sources/Libraries.")
    return [path.read_text() for path in paths]


def reference(sources: Iterable[str]) -> str:
    """One section for each type, in alphabetical order, with the members from all of its extensions."""
    introductions: dict[str, str] = {}
    members: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for source in sources:
        lines = source.splitlines()
        # A line such as `case small, large` declares several names, and is shown once.
        found: dict[int, tuple[str, list[str]]] = {}
        for number, outer, name in public_names.declaring_lines(lines, MEMBER):
            # The parser also reports the labels of a case's values as names.
            if number not in found or "(" not in lines[number]:
                found.setdefault(number, (outer, []))[1].append(name)
        for number, (outer, names) in found.items():
            entry = _entry(lines, number)
            if "-" in outer or "@_documentation(visibility: internal)" in entry:
                continue
            if TYPE.search(lines[number]):
                introductions[outer + names[0]] = entry
            else:
                title = ", ".join(f"`{outer}{name}`" for name in names) if names[0] else "Operators"
                members[outer.rstrip(".")][title].append(entry)
    parts = []
    for owner in sorted({*introductions, *members}):
        parts += [f"### `{owner}`" if owner else f"### {GLOBAL}", introductions.get(owner, "")]
        for title, overloads in members[owner].items():
            parts += [f"#### {title}", *overloads]
    return "\n\n".join(filter(None, parts))


def _entry(lines: list[str], number: int) -> str:
    start = number
    while start and re.match(r"\s*(//|@(?!.*\b(public|var|let|func|case|import)\b))", lines[start - 1]):
        start -= 1
    above = [line.strip() for line in lines[start:number]]
    attributes = [line for line in above if line.startswith("@")]
    comment = [line[4:] for line in above if line.startswith("///")]
    code = "\n".join([*_constraint(lines, number), *attributes, _signature(lines, number)])
    return f"```swift\n{code}\n```\n\n{_prose(comment)}".rstrip()


def _constraint(lines: list[str], number: int) -> list[str]:
    """The first line of the enclosing extension, if it applies only to some specializations of its type."""
    top = next(line for line in reversed(lines[: number + 1]) if line[:1].isalpha() or line[:1] == "@")
    return [f"// {top.rstrip(' {')}"] if re.match(r"extension .*( where |<)", top) else []


def _signature(lines: list[str], number: int) -> str:
    """A declaration without its body. A protocol keeps its body, which lists the requirements."""
    first = lines[number]
    indent = first[: len(first) - len(first.lstrip())]
    end = number + 1
    while end < len(lines) and re.match(rf"$|{indent}([ )\]{{}}]|where )", lines[end]):
        end += 1
    text = textwrap.dedent("\n".join(lines[number:end])).rstrip()
    if "public protocol " not in first:
        text = _without_body(text)
    return text.replace("public ", "", 1)


def _without_body(text: str) -> str:
    depth = 0
    for position, character in enumerate(STRING_OR_COMMENT.sub(lambda found: " " * len(found[0]), text)):
        depth += (character in "([") - (character in ")]")
        if character == "{" and not depth:
            head = text[:position].rstrip()
            if re.match(r"[^(]*\bvar [^=]*$|.*\bsubscript\b", head):
                return head + _accessors(text[position:])
            return head.removesuffix(" =")
    return text


def _accessors(body: str) -> str:
    if re.search(r"\b(set|_modify|didSet|willSet)(\(\w+\))? \{", body):
        return " { get set }"
    getter = re.match(r"\{\s*(get[\w ()]*?) \{", body)
    return f" {{ {getter[1] if getter else 'get'} }}"


def _prose(comment: list[str]) -> str:
    """Convert DocC's Markdown to that of MkDocs, which is stricter about lists and passes HTML through."""
    text = EXAMPLE.sub(
        lambda found: f"```swift\n{textwrap.dedent(found[0]).rstrip()}\n```\n\n", "\n".join(comment) + "\n"
    )
    parts = FENCE.split(text)
    for index in range(0, len(parts), 2):
        part = re.sub(r"(`+)[^`]*\1|<", lambda found: found[0] if found[1] else "&lt;", parts[index])
        part = re.sub(r"(?m)^([^-\s].*\n)(?=- )", r"\1\n", part)
        parts[index] = re.sub(r"(?m)^  - ", "    - ", part)
    return "".join(parts)


if __name__ == "__main__":
    PAGE.write_text(filled(PAGE.read_text()))
