"""Generates the commands and options in docs/reference/commands.md from the parser of `isthmus`.

Run it as `python dev/command_reference.py [EXECUTABLE]`, after `make build`. It rewrites the text between
`<!-- generated: SUBCOMMANDS -->` and `<!-- end -->`; the rest of the page is written by hand. The word
`others` stands for all subcommands that no marker names, so a new one cannot be left out.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs" / "reference" / "commands.md"

_MARKED = re.compile(r"(<!-- generated: ([^>]*) -->\n).*?(<!-- end -->)", re.DOTALL)
#: The help shows the default folder of its caller, and the page must be the same for everybody.
_OWN_FOLDER = re.compile(r"(?<=Default: )/\S*/default\b")
_ANY_FOLDER = "`$XDG_RUNTIME_DIR/isthmus/default`, or `/tmp/isthmus-UID/default`."
#: Code that is already marked, and then what a help text leaves unmarked: addresses, options and variables.
_CODE = re.compile(r"`[^`]*`|(\w+://\S*[\w/]|(?<![\w-])--[a-z][a-z-]*|\b[A-Z]+_[A-Z_]+(?:=1)?)")
#: Options that this many commands of a section share are listed once, at the top of the section.
_COMMON_MIN = 8
#: A longer list of repeated options is harder to read than the titles of their groups.
_NAMED_MAX = 10


@dataclass(frozen=True)
class Option:
    """A row of a table, and the title of its group in the help."""

    usage: str
    meaning: str
    #: Commands file the same option under different titles.
    group: str = field(compare=False)


class Command(NamedTuple):
    """A subcommand that can be run, such as `jobs retry`."""

    name: str
    description: str
    options: list[Option]


def _prose(text: str) -> str:
    line = _OWN_FOLDER.sub(_ANY_FOLDER, " ".join(text.split()))
    return _CODE.sub(lambda found: f"`{found[1]}`" if found[1] else found[0], line)


def _option(argument: dict[str, Any]) -> Option:
    dashes = {"short": "-", "long": "--"}
    names = ", ".join(dashes[name["kind"]] + name["name"] for name in argument.get("names", []))
    value = "" if argument["kind"] == "flag" else argument["valueName"].upper()
    meaning = _prose(f"{argument.get('abstract', '')} {argument.get('discussion', '')}")
    values = argument.get("allValues", [])
    if not all(one in meaning for one in values):
        meaning += f" Values: {', '.join(f'`{one}`' for one in values)}."
    if argument.get("defaultValue"):
        meaning += f" Default: `{argument['defaultValue']}`."
    # A bar would end the cell of a table.
    usage = f"{names} {value}".strip().replace("|", "` or `")
    return Option(f"`{usage}`", meaning.replace("|", r"\|"), argument.get("sectionTitle", ""))


def _description(command: dict[str, Any]) -> str:
    paragraphs = [_prose(command["abstract"])]
    for text in filter(None, command.get("discussion", "").split("\n\n")):
        if text.startswith("isthmus "):
            paragraphs.append(f"```sh\n{text}\n```")
        elif paragraphs[-1].startswith("```"):
            paragraphs.append(_prose(text))
        else:
            paragraphs[-1] += " " + _prose(text)
    return "\n\n".join(paragraphs)


def _commands(command: dict[str, Any], prefix: str = "") -> list[Command]:
    name = prefix + command["commandName"]
    options = [
        _option(argument)
        for argument in command.get("arguments", [])
        if argument["shouldDisplay"] and argument.get("valueName") not in {"help", "version"}
    ]
    inner = [one for child in command.get("subcommands", []) for one in _commands(child, f"{name} ")]
    return [Command(name, _description(command), options), *inner]


def _table(options: list[Option], group: str = "") -> str:
    rows = [f"| {option.usage} | {option.meaning} |" for option in options]
    return "\n".join([f"| {group or 'option'} | meaning |", "|---|---|", *rows])


def _repeated(options: list[Option], earlier: Command) -> str:
    """Names options that an earlier command has explained, by their group if all of it is among them."""
    same = [option for option in earlier.options if option in options]
    partial = {option.group for option in earlier.options if option not in options} | {""}
    if len(same) <= _NAMED_MAX:
        partial |= {option.group for option in same}
    parts = [f"`{option.usage.split()[0].strip('`,')}`" for option in same if option.group in partial]
    if groups := dict.fromkeys(f"*{option.group}*" for option in same if option.group not in partial):
        parts.append(f"all options under {', '.join(groups)}")
    return f"Shared with `{earlier.name}`: {', '.join(parts)}."


def _section(commands: list[Command]) -> str:
    """Describes the commands, and explains each option only once."""
    uses = [option for command in commands for option in command.options]
    common = [option for option in dict.fromkeys(uses) if uses.count(option) >= _COMMON_MIN]
    parts = ["Most of these commands take the following options.", _table(common)] if common else []
    first: dict[Option, Command] = {}
    for command in commands:
        parts += [f"### isthmus {command.name}", command.description]
        options = [option for option in command.options if option not in common]
        own = [option for option in options if first.setdefault(option, command) is command]
        for group in dict.fromkeys(option.group for option in own):
            parts.append(_table([option for option in own if option.group == group], group))
        for earlier in commands[: commands.index(command)]:
            if repeated := [option for option in options if first[option] is earlier]:
                parts.append(_repeated(repeated, earlier))
    return "\n\n".join(parts)


def generate(executable: Path) -> str:
    """Returns the page with the help texts of this executable."""
    dump = subprocess.check_output([executable, "--experimental-dump-help"], text=True)
    subcommands = {
        command["commandName"]: _commands(command)
        for command in json.loads(dump)["command"]["subcommands"]
        if command["shouldDisplay"] and command["commandName"] != "help"
    }
    page = PAGE.read_text()
    named = {name for marked in _MARKED.finditer(page) for name in marked[2].split()}

    def fill(marked: re.Match[str]) -> str:
        names = [name for name in subcommands if name not in named]
        names = names if marked[2] == "others" else marked[2].split()
        return f"{marked[1]}\n{_section([one for name in names for one in subcommands[name]])}\n\n{marked[3]}"

    return _MARKED.sub(fill, page)


if __name__ == "__main__":
    PAGE.write_text(generate(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / ".build/release/isthmus"))
