"""The loops of the two servers stay small, and their parts keep their state to themselves."""

import re
from pathlib import Path

import pytest

SOURCES = Path(__file__).resolve().parents[2] / "Sources"
# A stored property, without the brace of a computed one.
FIELD = re.compile(r"^    ((?:(?!static)[\w()]+ )*)(let|var) (\w+)[^{=\n]*(?:=.*)?$", re.MULTILINE)


def source(server):
    return "\n".join(path.read_text() for path in sorted(SOURCES.glob(f"*/{server}Server/**/*.swift")))


@pytest.mark.parametrize(("server", "fields_max"), [("Scheduler", 15), ("Worker", 20)])
def test_a_loop_has_few_fields_and_is_never_an_argument(server, fields_max):
    text = source(server)
    loop = re.search(rf"(?:struct|class) {server}Loop\b.*?^}}", text, re.MULTILINE | re.DOTALL)[0]
    assert 0 < len(FIELD.findall(loop)) <= fields_max
    assert not re.findall(rf": (?:inout |borrowing )?{server}Loop[^.\w]", text)


def test_a_part_of_the_scheduler_is_one_declaration_and_alone_sets_its_fields():
    text = source("Scheduler")
    parts = dict(re.findall(r"^final class (\w+): Part {(.*?)^}", text, re.MULTILINE | re.DOTALL))
    del parts["Tables"]
    assert "Outbox" in parts
    assert not {"SchedulerLoop", *parts} & set(re.findall(r"^extension (\w+)", text, re.MULTILINE))
    assert not [
        f"{part}.{name}"
        for part, body in parts.items()
        for access, kind, name in FIELD.findall(body)
        if kind == "var" and not access.startswith("private")
    ]
