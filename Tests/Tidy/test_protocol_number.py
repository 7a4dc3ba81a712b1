"""What running processes exchange changes only together with the protocol number.

`protocol.txt` lists the formats of the present number. To write it anew, run this file as a program:

    .venv/bin/python Tests/Tidy/test_protocol_number.py [--amend]
"""

import ast
import difflib
import hashlib
import json
import re
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
RECORD = Path(__file__).with_name("protocol.txt")
HEADING = "protocol {}, new in release {}, amendments: {}"
NUMBER_FILES = (
    "Sources/Base/Wire/Bytes/ProtocolVersion.swift",
    "python/src/isthmus/_base/protocol_version.py",
    "bridge/src/isthmus_bridge/__init__.py",
)
COMMAND = ".venv/bin/python Tests/Tidy/test_protocol_number.py"
ADVICE = (
    f"What processes exchange has changed. Raise the protocol number in {', '.join(NUMBER_FILES)}, and run "
    f"`{COMMAND}`. If no release has this number yet, keep it and run that with --amend."
)


def numbers():
    pattern = r"(?:let current: UInt16|PROTOCOL_VERSION(?:: Final)?) = (\d+)"
    return {int(re.search(pattern, (ROOT / name).read_text())[1]) for name in NUMBER_FILES}


def swift(*places):
    """The source of these files and folders, without comments."""
    paths = [ROOT / "Sources" / place for place in places]
    files = [file for path in paths for file in (path.rglob("*.swift") if path.is_dir() else [path])]
    return [re.sub(r"(?m)^\s*//.*\n", "", file.read_text()) for file in files]


def enumerations(sources, names):
    """The cases of each enumeration in their order, on which their numbers may depend."""
    for source in sources:
        for indent, name, body in re.findall(
            rf"(?ms)^( *)[\w ]*enum ({names}):[^\n]*\{{\n(.*?)^\1\}}", source
        ):
            cases = re.findall(rf"(?m)^{indent}    case ((?:.*,\n)*.*)", body)
            yield f"cases of {name}: {' '.join(', '.join(cases).split())}"


def vectors():
    for path in (ROOT / "Tests/Swift/Base/WireTests/Vectors").glob("*.json"):
        encodings = " ".join(case["hex"] for case in json.loads(path.read_text()))
        yield f"vectors of {path.stem}: {hashlib.sha256(encodings.encode()).hexdigest()[:12]}"


def fields():
    """Those of handshakes, options and reports, and of the executor's first records."""
    source = "".join(swift("Base/Wire", "Transport", "Scheduler", "Worker", "Libraries/Isthmus"))
    return [f"field {name}" for name in re.findall(r'(?:\bField\(\s*|\bfields\[)"([\w.]+)"[,\]]', source)]


def services():
    sources = swift("Features", "Scheduler")
    yield from enumerations(sources, r"\w*Verb")
    for source in sources:
        owner = re.search(r"(?m)^[\w ]*(?:class|extension) (?!Limits)(\w+)", source)
        cases = re.findall(r"(?ms)^( *)switch call\.verb \{(.*?)^\1\}", source)
        lines = [line for _, body in cases for line in re.findall(r'(?m)^ *case (".*?):', body)]
        lines += re.findall(r'call\.verb == ("\w+")', source)
        for verb in re.findall(r'"(\w+)"', " ".join(lines)):
            yield f"verb {verb} of {owner[1]}"
        for names in re.findall(r"\.arguments\(([^)]*)\)|rgumentNames(?:: \[String\])? =([^\]]*)\]", source):
            yield from (f"argument {argument}" for argument in re.findall(r'"(\w+)"', "".join(names)))


def signatures(path):
    functions = [node for node in ast.parse(path.read_text()).body if isinstance(node, ast.FunctionDef)]
    for function in functions:
        for parameter in ast.walk(function.args):
            if isinstance(parameter, ast.arg):
                parameter.annotation = None
    return {function.name: f"({ast.unparse(function.args)})" for function in functions}


def entry_points():
    """The functions that Swift and Python call in each other."""
    for name, signature in signatures(ROOT / "bridge/src/_isthmus/__init__.pyi").items():
        yield f"built-in _isthmus.{name}{signature}"
    source = "".join(swift("Libraries", "Scheduler", "Features", "Worker"))
    for module, name in re.findall(r'"(isthmus_bridge\.[\w.]*\w|isthmus\._[\w.]*\w)(?::(\w+))?', source):
        folder = "bridge/src" if module.startswith("isthmus_bridge") else "python/src"
        path = ROOT / folder / f"{module.replace('.', '/')}.py"
        signature = signatures(path).get(name, "") if path.exists() else ""
        yield f"entry point {module} {name}{signature}".rstrip()


def formats():
    plain = swift("Operations/PlainControl/PlainMessages.swift")
    lines = [
        *vectors(),
        *enumerations(swift("Base/Wire/Records", "Features/CacheWire"), r"RecordType|Verb|\w*Kind"),
        *enumerations(swift("Base/TaskModel"), "OutcomeStatus|OutcomeReason|ExecutionMode|ExecutorKind"),
        *enumerations(plain, "PlainQuestion"),
        *(f"plain control key {name}" for name in re.findall(r"(?:let|var) (\w+): [\w\[\]: ?]+\n", plain[0])),
        *fields(),
        *services(),
        *entry_points(),
    ]
    return sorted(set(lines))


def recorded(text):
    """The number, its first release, how often it was amended, and its formats."""
    heading, *lines = text.splitlines()
    number, release, amendments = re.fullmatch(HEADING.format(r"(\d+)", r"(\S+)", r"(\d+)"), heading).groups()
    return int(number), release, int(amendments), lines


def rewritten(text, number, release, lines, *, amends):
    """The new record. A number gets other formats only on request, and only within its first release."""
    old_number, first_release, amendments, old_lines = recorded(text)
    if (number, lines) == (old_number, old_lines):
        return text
    if number > old_number:
        amendments = 0
    elif amends and (number, release) == (old_number, first_release):
        amendments += 1
    else:
        raise SystemExit(f"Protocol {old_number} is that of release {first_release}. {ADVICE}")
    return "\n".join([HEADING.format(number, release, amendments), *lines, ""])


def test_the_formats_are_those_of_the_protocol_number():
    number, _, _, lines = recorded(RECORD.read_text())
    assert numbers() == {number}, f"{', '.join(NUMBER_FILES)} need one number. Then run `{COMMAND}`."
    changes = "\n".join(difflib.unified_diff(lines, formats(), "recorded", "present", n=0, lineterm=""))
    assert not changes, f"{ADVICE}\n{changes}"


def test_each_kind_of_format_is_found():
    found = "\n".join(formats())
    for sample in ("vectors of assign", "submit = 4", "field wire", "verb ack of Queues", "argument amount"):
        assert sample in found
    for sample in ("cases of StepVerb", "_isthmus.ready(", "calls put(", "explain(task", "control key body"):
        assert sample in found


def test_a_released_number_cannot_get_other_formats():
    text = HEADING.format(2, "0.6.0", 0) + "\nverb a\n"
    for release, amends in (("0.6.0", False), ("0.7.0", True)):
        with pytest.raises(SystemExit, match="Raise the protocol number"):
            rewritten(text, 2, release, ["verb b"], amends=amends)
    assert recorded(rewritten(text, 2, "0.6.0", ["verb b"], amends=True)) == (2, "0.6.0", 1, ["verb b"])
    assert recorded(rewritten(text, 3, "0.7.0", ["verb b"], amends=False)) == (3, "0.7.0", 0, ["verb b"])


if __name__ == "__main__":
    present_release = re.search(r'let text = "(.*)"', swift("Base/TaskModel/Version.swift")[0])[1]
    is_amendment = sys.argv[1:] == ["--amend"]
    RECORD.write_text(
        rewritten(RECORD.read_text(), max(numbers()), present_release, formats(), amends=is_amendment)
    )
