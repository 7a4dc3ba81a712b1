"""The records of services, checked with the vectors of Tests/Swift/Base/WireTests."""

from __future__ import annotations

import json

import pytest
from client_support import ROOT

from isthmus._protocol import client_records, wire
from isthmus._protocol import service_records as records

CODECS = {"pickle": wire.PICKLE, "neutral": wire.NEUTRAL, "raw": wire.RAW}


def cases(name):
    read = json.loads((ROOT / "Tests/Swift/Base/WireTests/Vectors" / f"{name}.json").read_text())
    return [pytest.param(bytes.fromhex(one["hex"]), one["value"], id=one["name"]) for one in read]


def payloads(value):
    return [(CODECS[one["codec"]], bytes.fromhex(one["bytes"])) for one in value["payloads"]]


@pytest.mark.parametrize(("data", "value"), cases("call"))
def test_a_call_is_written(data, value):
    attempt = value["attempt"] and tuple(value["attempt"].values())
    texts = value["service"], value["verb"], value["name"]
    body = records.call_body(*texts, bytes.fromhex(value["neutral"]), attempt)
    body += b"".join(records.payload(*one) for one in payloads(value))
    numbers = (value[name] for name in ("request", "answered", "received", "limit"))
    assert records.call(*numbers, records.NAMES_ATTEMPT if attempt else 0, body) == data
    assert records.first_request(client_records.want(1) + data) == value["request"]


@pytest.mark.parametrize(("data", "value"), cases("demand"))
def test_a_demand_is_written(data, value):
    assert records.demand(**value) == data
    assert records.first_request(data) is None


@pytest.mark.parametrize(("data", "value"), cases("reply"))
def test_a_reply_is_read(data, value):
    kind, _, _, request, items, size = records.REPLY_HEAD.unpack_from(data)
    assert (kind, request, items) == (wire.REPLY, value["request"], value["items"])
    rest = data[records.REPLY_HEAD.size :]
    assert (rest[:size].hex(), records.decode_payloads(rest[size:])) == (value["neutral"], payloads(value))
    with pytest.raises(wire.WireError):
        records.decode_payloads(rest[size:] + b"\0")
