"""The encoding of docs/internals/wire-protocol.md, checked with the vectors that the Swift tests also use."""

from __future__ import annotations

import json
import pickle
import struct
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from isthmus._base.protocol_version import PROTOCOL_VERSION
from isthmus._protocol import attempt_records as records
from isthmus._protocol import client_records, wire
from isthmus._protocol import transfer_records as transfers
from isthmus._transport.pieces import split
from isthmus._values.outcomes import value_of

FOLDER = Path(__file__).resolve().parents[3] / "Tests" / "Swift/Base/WireTests" / "Vectors"
Case = dict[str, Any]
CODECS = {"pickle": wire.PICKLE, "neutral": wire.NEUTRAL, "raw": wire.RAW}
KINDS = {"python": wire.KIND_PYTHON, "swift": wire.KIND_SWIFT}
ROLES = {"client": 1, "worker": 2, "driver": 3, "operator": 4, "scheduler": 5}
STATUSES = ["value", "exception", "cancelled", "lost", "timedOut", "refused"]
PARTS = ["value", "standardOutput", "standardError", "log", "traceback", "exceptionSummary"]


def cases(*names: str) -> list[Any]:
    found = []
    for name in names:
        read = json.loads((FOLDER / f"{name}.json").read_text())
        found += [pytest.param(case, id=f"{name}-{case['name']}") for case in read]
    return found


def raw(case: Case) -> bytes:
    return bytes.fromhex(case["hex"])


def field_values(fields: list[Case]) -> dict[str, wire.FieldValue]:
    return {f["name"]: bytes.fromhex(f["value"]) if f["type"] == "bytes" else f["value"] for f in fields}


def payload(value: Case) -> bytes:
    """A payload as a client encodes it. For an attached payload, this is only its header."""
    if value["form"] == "inline":
        return wire.payload(CODECS[value["codec"]], bytes.fromhex(value["bytes"]), [b""] * value["buffers"])[
            0
        ]
    assert value["form"] == "attached"
    return wire.payload(CODECS[value["codec"]], b"x" * 65_536, [b""] * value["buffers"])[0]


@pytest.mark.parametrize("case", cases("hello", "welcome", "refusal"))
def test_handshakes_are_read(case: Case) -> None:
    found = wire.decode_handshake(raw(case))
    value = case["value"]
    assert found.version == value["version"]
    assert (found.session, found.epoch, found.received) == (
        value["session"],
        value["epoch"],
        value["received"],
    )
    assert found.role == ROLES[value["role"]]
    assert found.fields == field_values(value["fields"])


def test_a_hello_is_written() -> None:
    case = next(c.values[0] for c in cases("hello") if c.values[0]["name"] == "Python client")
    value = case["value"]
    fields = field_values(value["fields"])
    encoded = wire.encode_fields(fields, [f["name"] for f in value["fields"] if f["matters"]])
    hello = wire.encode_handshake(wire.HELLO, value["session"], 0, 0, encoded, len(fields))
    # The vectors do not depend on the protocol number.
    assert hello == raw(case)[:2] + PROTOCOL_VERSION.to_bytes(2, "little") * 2 + raw(case)[6:]


@pytest.mark.parametrize("case", cases("frame"))
def test_frames(case: Case) -> None:
    data, value = raw(case), case["value"]
    kind = {"data": 4, "acknowledge": 5, "resend": 6, "goodbye": 7}[value["kind"]]
    found = wire.decode_frame_header(data)
    numbers = (value["records"], value["session"], value["epoch"], value["number"], value["acknowledged"])
    assert found == (kind, *numbers, value.get("pieces", 0))
    records, session, epoch, number, acknowledged = numbers
    written = wire.encode_frame_header(kind, session, epoch, acknowledged, number, records)
    assert wire.with_attachments_in_pieces(written, found.in_pieces) == data[:40]


def test_a_piece_names_its_attachment() -> None:
    (case,) = (c.values[0] for c in cases("piece"))
    value, header = case["value"], wire.decode_frame_header(raw(case))
    frame = wire.encode_frame_header(
        wire.DATA, header.session, header.epoch, header.acknowledged, value["frame"]
    )
    attachments = [b""] * value["attachment"] + [bytes(value["size"])]
    found = [piece for piece, _ in islice(split(frame, attachments), 2)]
    assert found[1] == raw(case)


@pytest.mark.parametrize("case", cases("defineFunction"))
def test_functions_are_defined(case: Case) -> None:
    value = case["value"]
    digest = bytes.fromhex(value["digest"])
    definition = payload(value["definition"])
    attachments = case.get("attachments", 0)
    made = client_records.define_function(
        value["function"], KINDS[value["kind"]], digest, definition, attachments
    )
    assert made == raw(case)


@pytest.mark.parametrize("case", cases("submit"))
def test_tasks_are_submitted(case: Case) -> None:
    value = case["value"]
    by_reference = value["arguments"]["form"] == "reference"
    arguments = raw(case)[-40:] if by_reference else payload(value["arguments"])
    parent = value["parent"] and (value["parent"]["session"], value["parent"]["sequence"])
    made = client_records.submit(
        value["sequence"],
        value["function"],
        value["options"],
        KINDS[value["kind"]],
        arguments,
        value["dependencies"],
        parent,
        case.get("attachments", 0),
    )
    assert made == raw(case)


def test_small_submits_are_equivalent() -> None:
    data = b"\x80\x05K\x01."
    short = client_records.submit(1, 1, 0, wire.KIND_PYTHON, wire.inline_payload(wire.PICKLE, data))
    plain = next(c.values[0] for c in cases("submit") if c.values[0]["name"] == "plain")
    assert short == raw(plain)
    assert len(short) == client_records.SUBMIT_BYTES + len(data)


@pytest.mark.parametrize("case", cases("cancel", "release", "setup", "forgetFunction", "defineOptions"))
def test_small_records_are_written(case: Case) -> None:
    value = case["value"]
    if "ranges" in value:
        numbers = [n for first, count in value["ranges"] for n in range(first, first + count)]
        made = client_records.release(reversed(numbers))
    elif "fields" in value:
        fields = field_values(value["fields"])
        mattering = [f["name"] for f in value["fields"] if f["matters"]]
        body = struct.pack("<II", value["options"], len(fields)) + wire.encode_fields(fields, mattering)
        made = wire.record(wire.DEFINE_OPTIONS, body)
        fields.pop("priority")
        assert (
            client_records.define_options(2, fields)[16:]
            == made[16 : len(client_records.define_options(2, fields))]
        )
    elif "arguments" in value:
        made = client_records.setup(value["function"], payload(value["arguments"]))
    elif "sequence" in value:
        made = client_records.cancel(value["sequence"], case.get("flags", 0))
    else:
        made = client_records.forget_function(value["function"])
    assert made == raw(case)


@pytest.mark.parametrize("case", cases("forgetOptions"))
def test_options_are_forgotten(case: Case) -> None:
    assert client_records.forget_options(case["value"]["options"]) == raw(case)


@pytest.mark.parametrize("case", cases("suspend"))
def test_a_suspension_is_written(case: Case) -> None:
    assert client_records.suspend(**case["value"]) == raw(case)


def test_a_want_is_written() -> None:
    case = cases("want")[0].values[0]
    assert client_records.want(case["value"]["sequence"]) == raw(case)


def test_the_records_of_a_returning_client_are_written() -> None:
    for name, encode in (("expect", client_records.expect), ("skip", client_records.skip)):
        case = cases(name)[0].values[0]
        assert encode(case["value"]["sequence"]) == raw(case)


@pytest.mark.parametrize("case", cases("batches"))
def test_a_request_about_batches_is_written(case: Any) -> None:
    assert client_records.batches(**case["value"]) == raw(case)


def test_a_report_of_batches_is_read() -> None:
    (case,) = cases("batchReport")[0].values
    request, answer = wire.decode_report(raw(case), wire.decode_record(raw(case), 0, 0))
    assert (request, answer.hex()) == (case["value"]["request"], case["value"]["answer"]["bytes"])


def test_accepted_is_read() -> None:
    case = cases("accepted")[0].values[0]
    assert wire.decode_accepted(raw(case), wire.decode_record(raw(case), 0, 0)) == case["value"]["sequence"]


def test_names_of_backends_are_read() -> None:
    (case,) = cases("backends")[0].values
    names = {backend["number"]: backend["name"] for backend in case["value"]["backends"]}
    data = raw(case)
    assert wire.decode_backends(data, wire.decode_record(data, 0, 0)) == names
    with pytest.raises(wire.WireError):
        wire.decode_backends(data, wire.decode_record(data, 0, 0)._replace(end=len(data) - 1))


def test_a_record_is_not_read_beyond_its_end() -> None:
    data = struct.pack("<BBHI", wire.ACCEPTED, 0, 0, 0) + bytes(8)
    with pytest.raises(wire.WireError):
        wire.decode_accepted(data, wire.decode_record(data, 0, 0))


@pytest.mark.parametrize("case", cases("started"))
def test_started_is_read(case: Case) -> None:
    found = wire.decode_attempts(raw(case), wire.decode_record(raw(case), 0, 0))
    attempts = case["value"]["attempts"]
    assert found == [(a["session"], a["sequence"], a["attempt"]) for a in attempts]


@pytest.mark.parametrize("case", cases("outcome"))
def test_outcomes_are_read(case: Case) -> None:
    data, value = raw(case), case["value"]
    record = wire.decode_record(data, 0, 0)
    assert record.type == wire.OUTCOME
    attachments = [f"attachment {n}".encode() for n in range(record.attachments)]
    head, offset = wire.decode_outcome_head(data, record.start)
    assert (head.session, head.sequence, head.attempt) == (
        value["session"],
        value["sequence"],
        value["attempt"],
    )
    assert (STATUSES[head.status], head.reason, head.choice) == (
        value["status"],
        value["reason"],
        value["backend"],
    )
    assert (head.waited_microseconds, head.ran_microseconds) == (value["waited_us"], value["ran_us"])
    assert (head.worker, head.detail) == (value["worker"], value["detail"])
    assert head.estimate_microseconds == value["estimate_us"]
    if any(part["payload"]["form"] == "reference" for part in value["parts"]):
        return
    parts = wire.decode_parts(data, offset, head.parts, attachments)
    assert [PARTS[kind] for kind, _ in parts] == [part["kind"] for part in value["parts"]]
    used = 0
    for (_, found), part in zip(parts, value["parts"], strict=True):
        expected = part["payload"]
        assert found.codec == CODECS[expected["codec"]]
        if expected["form"] == "attached":
            assert found.data == attachments[used]
            used += 1
        else:
            assert bytes(found.data).hex() == expected.get("bytes", "")
        assert list(found.buffers) == attachments[used : used + expected["buffers"]]
        used += expected["buffers"]


def test_plain_outcome_is_equivalent() -> None:
    case = next(c.values[0] for c in cases("outcome") if c.values[0]["name"] == "value")
    data = raw(case)
    kind, attached, length, sequence, *rest = wire.PLAIN_OUTCOME.unpack_from(data)
    assert (kind, attached, length, sequence) == (wire.OUTCOME, 0, len(data) - 8, case["value"]["sequence"])
    assert rest == [0, 0, 1, 0, 0, wire.NEUTRAL, wire.FORM_INLINE, 0, 1]


#: The bridge decodes values, and only Swift decodes the messages of stores.
DECODED_ELSEWHERE = {"neutral", "column", "store"}
"""Kinds of malformed data that only the bridge decodes. Its own tests check them."""


def test_truncated_records_are_refused() -> None:
    case = next(c.values[0] for c in cases("outcome") if c.values[0]["name"] == "value")
    for length in range(len(raw(case))):
        data = raw(case)[:length]
        with pytest.raises(wire.WireError):
            record = wire.decode_record(data, 0, 0)
            head, offset = wire.decode_outcome_head(data, record.start)
            wire.decode_parts(data, offset, head.parts, [])


@pytest.mark.parametrize(
    "case", [c for c in cases("malformed") if c.values[0]["of"] not in DECODED_ELSEWHERE]
)
def test_malformed_bytes_are_refused(case: Case) -> None:
    read = {
        "frame": wire.decode_frame_header,
        "handshake": wire.decode_handshake,
        "record": lambda data: wire.decode_record(data, 0, 0),
    }[case["of"]]
    with pytest.raises(wire.WireError):
        read(raw(case))


def read_payload(value: Case) -> Any:
    """A payload or reference as a worker decodes it. Each attached part is a single zero byte."""
    codec = CODECS[value["codec"]]
    if value["form"] == "reference":
        return records.Reference(codec, value["owner"], (value["high"], value["low"]), value["size"])
    data = {"inline": bytes.fromhex(value.get("bytes", "")), "attached": b"\0", "nothing": b""}[value["form"]]
    return wire.Payload(codec, data, [b"\0"] * value["buffers"])


def read_record(case: Case) -> tuple[bytes, wire.Record, list[bytes]]:
    data = raw(case)
    record = wire.decode_record(data, 0, 0)
    return data, record, [b"\0"] * record.attachments


@pytest.mark.parametrize(
    "case", [one for one in cases("assign") if one.values[0]["value"]["mode"] != "actor"]
)
def test_a_worker_reads_attempts(case: Case) -> None:
    value, found = case["value"], records.decode_assign(*read_record(case))
    assert found.attempt == (value["session"], value["sequence"], value["attempt"])
    assert (found.function, found.kind) == (value["function"], KINDS[value["kind"]])
    assert (found.result_codec, found.rank) == (CODECS[value["resultCodec"]], value["rank"])
    assert (found.timeout, found.grace) == (value["timeout_ms"], value["grace_ms"])
    assert found.follows == (value["predecessor"] is not None)
    assert found.arguments == read_payload(value["arguments"])
    assert found.values == list(map(read_payload, value["dependencies"]))


@pytest.mark.parametrize("case", cases("runInside"))
def test_a_client_reads_what_it_runs_inside_a_task(case: Case) -> None:
    value = case["value"]
    worker, found = records.decode_run_inside(*read_record(case))
    assert worker == value["worker"]
    assert found.attempt == (value["session"], value["sequence"], value["attempt"])
    assert (found.timeout, found.grace) == (value["timeout_ms"], value["grace_ms"])
    assert found.arguments == read_payload(value["arguments"])
    assert found.values == list(map(read_payload, value["dependencies"]))


def test_a_worker_reads_definitions_and_values() -> None:
    for case in (param.values[0] for param in cases("function")):
        value, found = case["value"], records.decode_function(*read_record(case))
        assert found == (
            value["session"],
            value["function"],
            bytes.fromhex(value["digest"]),
            read_payload(value["definition"]),
        )
    for case in (param.values[0] for param in cases("workerSetup")):
        value, setup = case["value"], records.decode_setup(*read_record(case))
        assert setup == (value["session"], value["function"], read_payload(value["arguments"]))
    for case in (param.values[0] for param in cases("value")):
        value, held = case["value"], records.decode_value(*read_record(case))
        assert held == ((value["session"], value["sequence"]), read_payload(value["payload"]))
    for case in (param.values[0] for param in cases("forgetValues")):
        tasks = records.decode_tasks(*read_record(case)[:2])
        assert tasks == [(task["session"], task["sequence"]) for task in case["value"]["tasks"]]
    for case in (param.values[0] for param in cases("forgetSession")):
        assert records.decode_session(*read_record(case)[:2]) == case["value"]["session"]
    for case in (param.values[0] for param in cases("forgetWorkerFunction")):
        pair = records.decode_session_function(*read_record(case)[:2])
        assert pair == (case["value"]["session"], case["value"]["function"])


@pytest.mark.parametrize("case", cases("returned", "workerStarted"))
def test_a_worker_writes_lists_of_attempts(case: Case) -> None:
    names = [(one["session"], one["sequence"], one["attempt"]) for one in case["value"]["attempts"]]
    assert records.attempts(raw(case)[0], names) == raw(case)


def test_a_worker_reports_an_outcome() -> None:
    case = next(param.values[0] for param in cases("workerFinished") if param.values[0]["name"] == "value")
    value = case["value"]
    parts = [(0, wire.NEUTRAL, b"\x2a", ())]
    name = (value["session"], value["sequence"], value["attempt"])
    made, attachments = records.finished(name, 0, 0, "", 1e9, value["worker"], parts)
    # The worker cannot know the waiting time, so this field is not compared.
    waited = 8 + 24
    assert made[:waited] + raw(case)[waited : waited + 4] + made[waited + 4 :] == raw(case)
    assert not attachments


@pytest.mark.parametrize("form", [wire.FORM_REFERENCE, wire.FORM_STORED])
def test_a_reference_is_well_formed_in_an_outcome_but_is_never_taken_for_the_value(form: int) -> None:
    def part(count: int) -> bytes:
        return bytes(8) + bytes([wire.RAW, form, 0, 0, count, 0, 0, 0]) + bytes(count)

    [(_, found)] = wire.decode_parts(part(32), 0, 1, [])
    with pytest.raises(wire.WireError, match="reference"):
        value_of(found)
    with pytest.raises(wire.WireError, match="reference"):
        wire.decode_payload(part(32), 8, [], 0)
    with pytest.raises(wire.WireError, match="31 bytes"):
        wire.decode_parts(part(31), 0, 1, [])


@pytest.mark.parametrize("case", cases("transfer"))
def test_transfers_are_read_and_answered(case: Case) -> None:
    data, value = raw(case), case["value"]
    if value["kind"] == "received":
        assert transfers.received(value["number"]) == data
        return
    if value["kind"] == "ticket ended":
        assert transfers.ticket_ended(value["number"], value["length"], value["text"]) == data
        return
    found = transfers.decode(data, wire.decode_record(data, 0, 0))
    if isinstance(found, transfers.Offer):
        assert (value["kind"], value["sequence"], tuple(value["sizes"])) == ("offer", *found)
    elif isinstance(found, transfers.Ticket):
        place = value["port"], value["text"]
        assert found == (transfers.FETCH, value["number"], value["sequence"], bytes(range(32)), *place)
    elif isinstance(found, transfers.Ended):
        assert (value["kind"], value["sequence"]) == ("ended", found.sequence)
    else:
        chunk = transfers.Chunk(*(value[name] for name in ("number", "sequence", "part", "length", "offset")))
        assert found == (chunk if value["kind"] == "chunk" else transfers.Read(chunk))
        assert value["kind"] == "read" or transfers.chunk(chunk) == data


def test_a_wire_error_that_a_release_has_pickled_can_be_loaded() -> None:
    stored = b"cisthmus._wire_fields\nWireError\n(Vmalformed\ntR."
    assert type(pickle.loads(stored)) is wire.WireError
