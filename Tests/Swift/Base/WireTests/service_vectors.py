"""The vectors for the records of services (see make_vectors.py and docs/internals/services.md)."""

from __future__ import annotations

import struct

from vector_bytes import SESSION, Json, attempt, case, inline, payload, record


def rest(value: Json) -> bytes:
    """The neutral value and the payloads at the end of a call or a reply."""
    neutral = bytes.fromhex(value["neutral"])
    return struct.pack("<I", len(neutral)) + neutral + b"".join(map(payload, value["payloads"]))


def call(name: str, /, **given: Json) -> Json:
    numbers = {"request": 2**40, "answered": 7, "received": 0, "limit": 0}
    value: Json = {**numbers, "attempt": None, "neutral": "", "payloads": [], **given}
    texts = [value[part].encode() for part in ("service", "verb", "name")]
    body = struct.pack("<QQQQBBH", *(value[number] for number in numbers), *map(len, texts))
    owner = value["attempt"]
    if owner:
        body += struct.pack("<QQII", owner["session"], owner["sequence"], owner["attempt"], 0)
    flags = 1 if owner else 0
    return case(name, record("call", body + b"".join(texts) + rest(value), flags), value, flags=flags)


def reply(name: str, flags: int, **given: Json) -> Json:
    value: Json = {"request": 2**40, "items": 0, "neutral": "", "payloads": [], **given}
    body = struct.pack("<QQ", value["request"], value["items"]) + rest(value)
    return case(name, record("reply", body, flags), value, flags=flags)


def demand(name: str, received: int, limit: int) -> Json:
    value = {"request": 2**40, "received": received, "limit": limit}
    return case(name, record("demand", struct.pack("<QQQ", *value.values())), value)


def service_records() -> dict[str, list[Json]]:
    """The cases by their files."""
    two = [inline("neutral", b"\x01"), inline("raw", b"")]
    put = {"service": "queues", "verb": "put", "name": "größ", "neutral": b"\x81\xa4wait\xc2".hex()}
    consume = {"service": "queues", "verb": "consume", "name": "jobs", "received": 3, "limit": 2**33}
    return {
        "call": [
            call("without a name", service="locks", verb="list", name=""),
            call("with arguments and payloads", **put, payloads=two),
            call("a stream of an attempt", **consume, attempt=attempt(SESSION, 9, 2)),
        ],
        "reply": [
            reply("null", 0),
            reply("items", 1, items=5, neutral="03", payloads=two),
            reply("an error", 2, neutral=b"\x82\xa4code\xa4full\xa7message\xa2no".hex()),
        ],
        "demand": [demand("more", 3, 2**33), demand("a cancellation", 3, 0)],
    }
