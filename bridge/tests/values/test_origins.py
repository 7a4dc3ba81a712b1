"""The origins of records on Python's side. OriginTests.swift sends records through Swift."""

import dataclasses
import pickle
from datetime import datetime, timedelta, timezone
from fractions import Fraction
from urllib.parse import ParseResult

import pydantic
import pytest

from isthmus_bridge.values import both_forms, hints, neutral
from isthmus_bridge.values.neutral_tags import LABELLED, Pickled

#: As the arguments of a stored job have it: a `ParseResult`, in which Swift has set `path` to "/b".
STORED = bytes.fromhex(
    "81b0697374686d75732e6c6162656c6c65649286a6736368656d65a56874747073a66e65746c6f63ab6578616d706c652e6f"
    "7267a470617468a22f62a6706172616d73a0a57175657279a0a8667261676d656e74a082a66f726967696ec7520880059547"
    "000000000000008c0c75726c6c69622e7061727365948c0b5061727365526573756c74949394288c056874747073948c0b65"
    "78616d706c652e6f7267948c022f61948c009468066806749481942ea76368616e67656491a470617468"
)


@dataclasses.dataclass
class Flat:
    name: str
    scores: list[float] | None


@dataclasses.dataclass
class Dated:
    name: str
    when: datetime
    tags: list[str] = dataclasses.field(default_factory=list)


def returned(fields, original, *changed):
    labels = {"origin": Pickled(pickle.dumps(original)), "changed": changed}
    return neutral.pack({LABELLED: [fields, labels]})


def test_a_stored_origin_is_read():
    restored = hints.build(ParseResult, neutral.unpack(STORED, origins=True), "address")
    assert restored == ParseResult("https", "example.org", "/b", "", "", "")


def test_a_reader_of_messages_gets_the_fields_and_never_the_origin():
    assert type(neutral.unpack(STORED)) is dict
    assert neutral.unpack(b"\xd4\x08.") is None
    forged = {LABELLED: [{"name": "a"}, {"origin": pickle.dumps(Fraction(1)), "changed": []}]}
    assert type(neutral.unpack(neutral.pack(forged))) is dict
    with pytest.raises(TypeError, match="cannot come back"):
        hints.build(Flat, neutral.unpack(neutral.pack(forged), origins=True), "flat")


def test_a_record_that_swift_holds_exactly_has_no_origin():
    flat = Flat("a", [1.5])
    assert neutral.pack(flat, origins=True) == neutral.pack(flat)
    flat.note = "more"
    assert b"origin" in neutral.pack(flat, origins=True)


def test_a_field_that_the_class_has_gained_gets_its_default():
    when = datetime(2024, 3, 1, tzinfo=timezone(timedelta(hours=1)))
    stored = Dated("a", when)
    del stored.tags
    fields = neutral.unpack(returned({"name": "a", "when": when}, stored), origins=True)
    assert repr(hints.build(Dated, fields, "dated")) == repr(Dated("a", when))


@dataclasses.dataclass
class Visits:
    times: list[datetime]


def test_an_element_that_has_moved_keeps_its_zone():
    times = [datetime.fromisoformat(f"2024-03-01T00:30{zone}") for zone in ("+01:00", "-05:00", ":07")]
    sent = {"times": [one.astimezone(timezone.utc) for one in reversed(times[1:])]}
    fields = neutral.unpack(returned(sent, Visits(times), "times"), origins=True)
    assert repr(hints.build(Visits, fields, "visits").times) == repr([times[2], times[1]])


def test_another_class_is_built_from_the_fields():
    fields = neutral.unpack(returned({"name": "b", "scores": None}, Fraction(1)), origins=True)
    assert hints.build(Flat, fields, "flat") == Flat("b", None)


def test_a_python_reader_of_a_result_gets_the_value_itself():
    value = {"rows": [Dated("a", datetime.fromisoformat("2024-03-01"))]}
    assert both_forms.load_result(memoryview(b"".join(both_forms.result_pieces(value)))) == value


class Column:
    """Notes assignments, as the attributes of SQLAlchemy do for the next commit."""

    def __get__(self, row, _kind):
        return self if row is None else vars(row)["name"]

    def __set__(self, row, value):
        row._assigned.append(value)
        vars(row)["name"] = value


class Row(pydantic.BaseModel):
    name: str
    old: int = pydantic.Field(0, deprecated=True)
    _assigned: list = []


Row.name = Column()


def test_the_descriptor_of_a_field_learns_of_its_change():
    data = returned({"name": "new", "old": 1}, Row(name="first"), "name", "old")
    row = hints.build(Row, neutral.unpack(data, origins=True), "row")
    assert (row.name, row._assigned, vars(row)["old"]) == ("new", ["new"], 1)


@pytest.mark.parametrize("odd", [{"name": "a", "scores": [1]}, {"name": "a"}, {"name": "a", "scores": None}])
def test_a_long_list_of_records_is_built_like_each_of_them(odd):
    values = [{"name": str(number), "scores": None} for number in range(20)] + [odd]
    assert repr(hints.build(list[Flat], values, "all")) == repr(
        [hints.build(Flat, one, "one") for one in values]
    )


def test_a_long_list_of_scalar_records_names_the_one_that_does_not_fit():
    line = dataclasses.make_dataclass("Line", [("count", int), ("price", float | None)])
    values = [{"count": number, "price": None if number % 2 else 1.5} for number in range(20)]
    assert hints.build(list[line], values, "lines") == [line(**one) for one in values]
    with pytest.raises(TypeError, match=r"lines\[20\]"):
        hints.build(list[line], [*values, {"count": 1, "cost": 1.5}], "lines")
