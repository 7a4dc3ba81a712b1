"""The loops of the two servers stay small, and their parts keep their state to themselves."""

import re
from pathlib import Path

import pytest

SOURCES = Path(__file__).resolve().parents[2] / "Sources"
# A stored property, without the brace of a computed one.
FIELD = re.compile(r"^    ((?:(?!static)[\w()]+ )*)(let|var) (\w+)[^{=\n]*(?:=.*)?$", re.MULTILINE)


def source(server):
    return "\n".join(path.read_text() for path in sorted(SOURCES.glob(f"*/{server}Server/**/*.swift")))


@pytest.mark.parametrize(("server", "fields_max"), [("Scheduler", 13), ("Worker", 20)])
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


def scheduler_classes():
    """The folder and the body of each part and helper of the scheduler, by name."""
    declaration = r"^(?:final class (?=\w+: Part\b|StateLog\b)|struct (?=Basics\b))(\w+)(.*?)^}"
    return {
        name: (path.parent.name, re.sub(r"//.*", "", body))
        for path in SOURCES.glob("Scheduler/SchedulerServer/**/*.swift")
        for name, body in re.findall(declaration, path.read_text(), re.MULTILINE | re.DOTALL)
    }


CLASSES = scheduler_classes()
LOOP = (SOURCES / "Scheduler/SchedulerServer/SchedulerLoop.swift").read_text()
#: In the order in which the loop makes them.
PARTS = [name for name in re.findall(r"= (\w+)\(", LOOP) if name in CLASSES]
BASICS = {"Tables", "Acceptor", "Telemetry", "ObjectTables", "Outbox"}
NEIGHBOURS_MAX = 7


def test_the_loop_makes_one_part_of_each_folder_and_the_manual_draws_it():
    assert sorted(CLASSES[part][0] for part in PARTS) == sorted({folder for folder, _ in CLASSES.values()})
    page = (SOURCES.parent / "docs/internals/architecture.md").read_text()
    assert not [part for part in PARTS if f'{part}["' not in page]


def test_a_class_knows_only_its_folder_the_basics_and_a_few_earlier_parts():
    assert set(re.findall(r"let \w+: (\w+)", CLASSES["Basics"][1])) == BASICS
    order = [CLASSES[part][0] for part in PARTS]
    for name, (folder, body) in CLASSES.items():
        named = set(re.findall(r"\b[A-Z]\w+\b(?!\.)", body)) & CLASSES.keys()
        others = {other for other in named if CLASSES[other][0] != folder}
        assert all(order.index(CLASSES[other][0]) < order.index(folder) for other in others), name
        assert not [other for other in others if re.search(rf"\b{other}\(", body)], name
        neighbours = others - BASICS - {"Basics"}
        assert neighbours <= set(PARTS), name
        assert len(neighbours) <= NEIGHBOURS_MAX, name


def test_a_helper_is_private_unless_it_is_reached_through_its_owner():
    text = source("Scheduler")
    assert not [
        f"{name}.{field}"
        for name, (_, body) in CLASSES.items()
        for field, kind in re.findall(r"^    let (\w+): (\w+)$", body, re.MULTILINE)
        if kind in CLASSES and not re.search(rf"\w(?<!self)\.{field}\b", text)
    ]


def test_an_initializer_labels_its_neighbours_and_assigns_one_field_a_line():
    for name, (_, body) in CLASSES.items():
        assert not re.search(r"\binit\([^)]*,\s+_ |\(self\.\w+,.*\) =", body), name
