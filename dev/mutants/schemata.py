"""Combines all mutants in one copy of the sources ("mutant schemata"; Untch, Offutt and Harrold, 1993).

The body of each changed function becomes a `switch` with the original and one case for each mutant. So all
mutants are compiled at once, and the environment variable `MUTANT` chooses one when the program starts.
"""

from __future__ import annotations

import re
import subprocess
import tempfile
from pathlib import Path

DECLARATION = re.compile(r"\b(func|init|subscript|var|get|set|_read|_modify|willSet|didSet)\b")
TYPE = re.compile(r"^ *(@\w+ )?([a-z]+ )*(struct|class|enum|extension|protocol|actor) ")
ACCESSOR = re.compile(r"^ *(@\w+(\(\w+\))? )?((non)?mutating )?(get|set|_read|_modify|willSet|didSet)\b")
RETURNS = re.compile(r"->|\bvar\b|\bget\b|\bsubscript\b")
# A body that consists of one expression needs `return` when it becomes part of a `switch`.
NO_VALUE = re.compile(r"\s*(return|throw|yield|preconditionFailure|fatalError)\b")


class MutantError(Exception):
    """A patch that cannot be combined with the others."""


class Source:
    """A file, divided into the bodies of its functions and the text around them."""

    def __init__(self, text: str) -> None:
        self.around = [""]
        self.bodies: list[str] = []
        lines = text.splitlines(keepends=True)
        place = 0
        while place < len(lines):
            line = lines[place]
            place += 1
            one_line = re.match(r"( *\S.*? \{ )(.*)( \}\n)$", line)
            if one_line and DECLARATION.search(one_line[1]) and not ACCESSOR.match(one_line[2]):
                self._add(one_line[1], one_line[2], one_line[3])
                continue
            indent = line[: len(line) - len(line.lstrip())]
            if not line.endswith(" {\n") or TYPE.match(line) or ACCESSOR.match(lines[place]):
                self.around[-1] += line
                continue
            end = lines.index(f"{indent}}}\n", place)
            self._add(line, "".join(lines[place:end]), lines[end])
            place = end + 1

    def _add(self, head: str, body: str, tail: str) -> None:
        self.around[-1] += head
        self.bodies.append(body)
        self.around.append(tail)

    def combined(self, mutants: dict[int, Source]) -> str:
        """The file with all its mutants, which are given with their numbers."""
        text = self.around[0]
        for place, body in enumerate(self.bodies):
            changed = {
                number: mutant.bodies[place]
                for number, mutant in mutants.items()
                if mutant.bodies[place] != body
            }
            returns = RETURNS.search(declaration(self.around[place])) is not None
            text += switch(body, changed, returns) if changed else body
            text += self.around[place + 1]
        return f"import CMutant\n{text}" if mutants else text


def switch(body: str, changed: dict[int, str], returns: bool) -> str:
    cases = [f"case {number}:\n{complete(other, returns)}" for number, other in changed.items()]
    return "\n".join(["\nswitch mutant() {", *cases, f"default:\n{complete(body, returns)}", "}\n"])


def declaration(text: str) -> str:
    """The last declaration in the text before a body, without comments."""
    code = [line for line in text.splitlines() if not line.lstrip().startswith("//")]
    start = max((place for place, line in enumerate(code) if DECLARATION.search(line)), default=0)
    return "\n".join(code[start:])


def complete(body: str, returns: bool) -> str:
    """The body as a case of a `switch`."""
    lines = [line for line in body.splitlines() if line.strip() and not line.lstrip().startswith("//")]
    if not lines:
        return "break"
    indent = min(len(line) - len(line.lstrip()) for line in lines)
    statements = [line for line in lines if line[indent] not in " )]}"]
    is_value = returns and len(statements) == 1 and not NO_VALUE.match(lines[0])
    if is_value and not re.search(r"\breturn\b", body):
        return "return " + "\n".join(lines)
    return body


def combine(root: Path, patches: list[Path]) -> dict[Path, str]:
    """The changed files with all mutants. The number of a mutant is its place in the list, from 1."""
    originals: dict[Path, Source] = {}
    mutants: dict[Path, dict[int, Source]] = {}
    for number, patch in enumerate(patches, 1):
        for path, text in patched(root, patch).items():
            original = originals.setdefault(path, Source((root / path).read_text()))
            mutant = Source(text)
            if "".join(mutant.around).split() != "".join(original.around).split():
                raise MutantError(f"{patch.name} changes more than bodies of functions: find another form")
            mutants.setdefault(path, {})[number] = mutant
    return {path: originals[path].combined(changed) for path, changed in mutants.items()}


def fitting(root: Path, patches: list[Path]) -> tuple[list[Path], list[str]]:
    """The patches that fit the sources, and what is wrong with each of the others."""
    fit, problems = [], []
    for patch in patches:
        try:
            combine(root, [patch])
            fit.append(patch)
        except MutantError as error:
            problems.append(str(error))
    return fit, problems


def patched(root: Path, patch: Path) -> dict[Path, str]:
    """The files that the patch changes, after the change."""
    paths = [Path(name) for name in re.findall(r"^\+\+\+ b/(.*)$", patch.read_text(), re.MULTILINE)]
    with tempfile.TemporaryDirectory() as folder:
        for path in paths:
            if not (root / path).exists():
                raise MutantError(f"{patch.name} does not fit the sources any more: there is no {path}")
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text((root / path).read_text())
        command = ["git", "apply", "-C1", "--unsafe-paths", str(patch)]
        done = subprocess.run(command, cwd=folder, check=False, capture_output=True, text=True)
        if done.returncode:
            raise MutantError(f"{patch.name} does not fit the sources any more: {done.stderr.strip()}")
        return {path: (folder / path).read_text() for path in paths}
